// Configuration keys for the defaults of new topics.

import { ACKS, ON_OFF, POLICY_TABLE, SEGMENT_MS_MODES } from '../../../model/topic/policy.ts'
import type { IntegerRow } from '../../../model/topic/policy-row.ts'

function boundsOf({ min, max, unlimited }: IntegerRow): {
  least: number
  most?: number
  unlimited?: true
} {
  return {
    least: min,
    ...(max !== undefined && { most: max }),
    ...(unlimited && { unlimited: true }),
  }
}

export const TOPIC_DEFAULT_KEYS = {
  default_partitions: {
    kind: 'integer',
    default: '64',
    ...boundsOf(POLICY_TABLE.partitions),
    section: 'Defaults of new topics',
    what: "The default partition count. A topic's count can be increased later, but not decreased.",
    raising: 'lets more consumers share a topic; smaller batches for the same load',
    lowering: 'makes larger batches; fewer consumers can share a topic',
  },
  default_replication_factor: {
    kind: 'integer',
    default: '3',
    ...boundsOf(POLICY_TABLE.replicationFactor),
    section: 'Defaults of new topics',
    what: 'The default replication factor, capped at the number of brokers.',
    raising: 'survives the loss of more brokers; each record is written more often',
    lowering: 'writes less; tolerates fewer broker failures',
  },
  default_min_insync_replicas: {
    kind: 'integer',
    default: '0',
    least: 0,
    most: POLICY_TABLE.minInsyncReplicas.max,
    section: 'Defaults of new topics',
    what: 'The minimum number of replicas that must acknowledge a write. 0 means the replication factor minus one, but at least 1.',
    raising: 'an acknowledged write has more copies; writing stops sooner when brokers fail',
    lowering: 'writing goes on with fewer brokers; an acknowledged write has fewer copies',
  },
  default_acks: {
    kind: 'choice',
    default: 'all',
    choices: ACKS,
    aliases: { '-1': 'all' },
    section: 'Defaults of new topics',
    what: 'The acknowledgement level for producers that set none: no acknowledgement (0), the leader (1) or every replica (all).',
  },
  default_retention_ms: {
    kind: 'duration',
    default: '7d',
    ...boundsOf(POLICY_TABLE.retentionMs),
    section: 'Defaults of new topics',
    what: 'A segment is deleted this long after it was sealed. -1 means no limit.',
    raising: 'keeps history longer; takes more disk',
    lowering: 'frees disk sooner; slow consumers may miss records',
  },
  default_retention_bytes: {
    kind: 'size',
    default: '-1',
    ...boundsOf(POLICY_TABLE.retentionBytes),
    section: 'Defaults of new topics',
    what: 'A topic keeps at least this much of its newest data, counted in one replica, unless retention_ms removes it first. Older sealed segments are deleted. -1 means no limit.',
    raising: 'keeps more history; takes more disk',
    lowering: 'frees disk sooner; slow consumers may miss records',
  },
  default_segment_bytes: {
    kind: 'size',
    default: '1GiB',
    ...boundsOf(POLICY_TABLE.segmentBytes),
    section: 'Defaults of new topics',
    what: 'A segment is rolled when it reaches this size.',
    raising: 'makes fewer files and rolls; retention frees disk in larger steps',
    lowering: 'makes retention and placement finer; more files and more rolls',
  },
  default_segment_entries: {
    kind: 'integer',
    default: '1000000',
    ...boundsOf(POLICY_TABLE.segmentEntries),
    section: 'Defaults of new topics',
    what: 'A segment is rolled when it has this many entries (batches).',
    raising: 'makes fewer rolls; a restart reads more of the open segment',
    lowering: 'shortens a restart; more files and more rolls',
  },
  default_segment_ms: {
    kind: 'duration',
    default: '1h',
    ...boundsOf(POLICY_TABLE.segmentMs),
    section: 'Defaults of new topics',
    what: 'A segment is rolled when its first entry reaches this age.',
    raising: 'makes fewer small files on quiet topics; retention by time is coarser',
    lowering: 'makes retention by time finer; more files on quiet topics',
  },
  default_segment_ms_mode: {
    kind: 'choice',
    default: '',
    derived: 'adaptive, or exact if default_segment_ms is set',
    choices: SEGMENT_MS_MODES,
    section: 'Defaults of new topics',
    what: 'The segment_ms_mode of a topic that is created without segment_ms. With adaptive, a quiet topic keeps fewer segments.',
  },
  default_max_message_bytes: {
    kind: 'size',
    default: '1MiB',
    ...boundsOf(POLICY_TABLE.maxMessageBytes),
    section: 'Defaults of new topics',
    what: 'The maximum size of a batch, after compression.',
    raising: 'lets producers send larger batches; a request can hold more memory',
    lowering: 'bounds memory per request; large records are refused',
  },
  default_transactions: {
    kind: 'choice',
    default: POLICY_TABLE.transactions.default,
    choices: POLICY_TABLE.transactions.choices,
    aliases: ON_OFF,
    section: 'Defaults of new topics',
    what: 'Whether a new topic accepts transactional writes. With disabled, each topic must opt in. Existing topics keep their policy.',
  },
} as const
