// Generates docs/reference/timeouts.md from the constants and the configuration's defaults.

import * as app from '../../src/app/broker/timings.ts'
import { type ConfigKey, camelKey } from '../../src/app/config/key.ts'
import { configOf } from '../../src/app/config/load.ts'
import * as cores from '../../src/app/cores/timings.ts'
import * as auth from '../../src/broker/auth/timings.ts'
import type { WaitingState } from '../../src/broker/common/timeouts.ts'
import * as common from '../../src/broker/common/timings.ts'
import * as compaction from '../../src/broker/compaction/timings.ts'
import * as control from '../../src/broker/control/timings.ts'
import * as coordinator from '../../src/broker/coordinator/timings.ts'
import * as degradation from '../../src/broker/degradation/timings.ts'
import * as forwarding from '../../src/broker/forwarding/timings.ts'
import * as metadata from '../../src/broker/metadata/timings.ts'
import { RULES } from '../../src/broker/monitoring/rules.ts'
import * as monitoring from '../../src/broker/monitoring/timings.ts'
import * as objects from '../../src/broker/object-storage/timings.ts'
import * as range from '../../src/broker/range/timings.ts'
import * as recovery from '../../src/broker/recovery/timings.ts'
import * as repair from '../../src/broker/repair/timings.ts'
import * as schedules from '../../src/broker/schedules/timings.ts'
import * as system from '../../src/broker/system/timings.ts'
import * as transactions from '../../src/broker/transactions/timings.ts'
import { LINK_SETTINGS } from '../../src/broker/transport/links/settings.ts'
import { consumerSettings } from '../../src/client/consumer/settings.ts'
import { groupSettings } from '../../src/client/group/settings.ts'
import * as member from '../../src/client/group/timings.ts'
import * as network from '../../src/client/network/timings.ts'
import { producerSettings } from '../../src/client/producer/settings.ts'
import * as producer from '../../src/client/producer/timings.ts'
import * as slowness from '../../src/core/degradation/timings.ts'
import * as segment from '../../src/core/segment/timings.ts'
import { LISTEN_MS } from '../../src/core/swim/timings.ts'
import { SWIM_SETTINGS } from '../../src/core/swim/types.ts'
import * as httpServer from '../../src/io/http/timings.ts'
import * as schemas from '../../src/io/schemas/timings.ts'
import * as http from '../../src/listeners/http/timings.ts'
import * as kafka from '../../src/listeners/kafka/timings.ts'
import * as walrus from '../../src/listeners/walrus/timings.ts'
import { RESTART_LOCK_MS } from '../../src/model/cluster/restart-lock.ts'
import { replicationOptions } from '../../src/server/startup/replication.ts'
import * as server from '../../src/server/timings.ts'
import * as storage from '../../src/storage/timings.ts'
import { constant } from './source-constants.ts'

/** A limit that is a number is in milliseconds. */
type Row = readonly [waitingFor: string, limit: number | string, exit: string, label?: WaitingState]

const CONFIG = configOf()
const SEGMENT = replicationOptions(CONFIG).segmentTiming
const MEMBER = groupSettings({ group: 'group', topics: ['topic'] })
const CONSUMER = consumerSettings({ topic: 'topic' })
const { electionTimeoutMs, timeoutMs: proposalMs } = app.METADATA_TIMING
const metadataReadMs = proposalMs / 2
const longestElectionMs = electionTimeoutMs * (1 + constant('core/raft/raft', 'ELECTION_SPREAD'))
const suspicionMs = SWIM_SETTINGS.suspicionPeriods * SWIM_SETTINGS.periodMs
const FOLLOWERS = 'core/segment/follower-failure-detector'

function time(ms: number): string {
  if (ms % 3_600_000 === 0) return `${ms / 3_600_000} h`
  if (ms % 60_000 === 0 && ms > 60_000) return `${ms / 60_000} min`
  return ms >= 1000 ? `${ms / 1000} s` : `${ms} ms`
}

function option(name: string, defaultMs: number): string {
  return `\`${name}\` (${time(defaultMs)})`
}

function key(name: ConfigKey & `${string}_ms`): string {
  return option(name, Number(Reflect.get(CONFIG, camelKey(name))))
}

function alert(name: keyof typeof RULES): string {
  return `[${name}](../operate/alerts.md#${name.toLowerCase()})`
}

const STARTUP: readonly Row[] = [
  [
    "an answer from the broker's previous address",
    server.ORIGINAL_PROBE_MS,
    'the broker assumes that it is not [a copy](failures.md#a-copy-of-a-running-broker), and starts',
  ],
  [
    'the seeds or a metadata quorum',
    server.STALLED_PHASE_MS,
    '**the broker stays unready, and warns at that interval**',
    'join',
  ],
  [
    'an existing cluster to announce itself, before a broker founds one or serves one alone',
    LISTEN_MS,
    'the broker [goes on](failures.md#an-accidental-second-cluster)',
  ],
  [
    'the other founding brokers to register',
    server.FOUNDERS_WAIT_MS,
    'the broker starts without them',
  ],
  [
    'the remaining metadata shards, if some have a quorum',
    constant('broker/metadata/sharded-log', 'ROUNDS_BEFORE_DEFERRING') * metadataReadMs,
    'the broker [starts without their topics](http.md#readiness)',
  ],
  [
    'recovery from disk',
    `${time(server.STALLED_PHASE_MS)} to ${time(2 * server.STALLED_PHASE_MS)} without progress`,
    '**the broker stays unready and keeps warning**; its replicated ranges fail over',
    'recovery',
  ],
  [
    'a started broker to regain its votes and replicas',
    monitoring.MARGIN_REDUCED_MS,
    `**\`/readyz/caught-up\` stays at 503, and ${alert('MarginReduced')} fires**`,
  ],
  [
    "confirmation of a lone broker's clock after a jump",
    key('clock_gap_hold_ms'),
    'retention trusts the clock',
  ],
]

const MEMBERSHIP: readonly Row[] = [
  [
    'a suspect broker to respond',
    `${time(suspicionMs)} if other brokers confirm the suspicion, otherwise up to ${time(suspicionMs * constant('core/swim/membership', 'SUSPICION_SPREAD'))}; longer above ten brokers`,
    'the broker is declared dead',
  ],
  [
    'a flapping broker to stay up',
    `${time(SWIM_SETTINGS.holdMs)}, doubling up to ${time(SWIM_SETTINGS.holdMaxMs)}`,
    'the broker is used again',
  ],
  [
    'a slow broker to stay healthy',
    `${time(slowness.QUIET_MS_MIN)}, doubling up to ${time(slowness.QUIET_MS_MAX)}`,
    'the broker is used again',
  ],
  ['an exchange of the full member list', SWIM_SETTINGS.syncTimeoutMs, 'the exchange is retried'],
  ['a connection to another broker', LINK_SETTINGS.dialTimeoutMs, 'the link is dialled again'],
  ["another broker's reply to a ping", LINK_SETTINGS.pongTimeoutMs, 'the link is dialled again'],
  [
    'any message from a live broker',
    `${time(2 * coordinator.LOAD_SAMPLE_MS)}; longer in a large cluster`,
    'the link is probed, as it is after a failed connection',
  ],
  [
    'the answer to a probe of a link',
    `${time(degradation.LINK_PROBE_TIMEOUT_MS)}, and ${time(slowness.LINK_FAULT_MS)} since the last answer`,
    'the link counts as [broken](failures.md#partial-failures)',
  ],
  [
    'a starting broker to answer probes',
    `${time(slowness.PEER_START_MS)} on the cluster port, or until ${time(slowness.WARM_UP_MS)} after it has replayed its WAL`,
    'failed probes count',
  ],
  [
    "a core's event loop to turn",
    `${time(cores.HUNG_MS)}; ${time(cores.HUNG_AT_START_MS)} during its start`,
    'the [server ends](failures.md#an-event-loop-hangs)',
  ],
  [
    'other brokers to probe both ends of a broken link',
    degradation.LINK_PROBE_TIMEOUT_MS + degradation.PROCESS_STALL_MS,
    'one end is excluded',
  ],
  [
    "another broker's report of its state",
    common.PEER_REPORT_TIMEOUT_MS,
    'the answer lacks that broker; the margin counts it as lost, and its shards as unsafe',
  ],
]

const METADATA: readonly Row[] = [
  [
    "a shard leader's heartbeat, or votes",
    `${time(electionTimeoutMs)} to ${time(longestElectionMs)}; up to ${time(longestElectionMs * constant('core/raft/raft', 'ELECTION_BACKOFF_MAX'))} after failed elections, and [longer under load](../internals/replication.md#overload)`,
    'a new election starts',
  ],
  [
    'an election to succeed',
    metadata.LEADERLESS_WARNING_MS,
    `**the broker warns; ${alert('ShardsUnavailable')} fires after ${time(RULES.ShardsUnavailable.forMs)}**`,
    'election',
  ],
  [
    "a quorum to answer a shard's leader",
    `${time(electionTimeoutMs)}, or ${time(electionTimeoutMs * (1 + constant('broker/metadata/shards/election-grace', 'ELECTION_TIMEOUTS_MAX')))} while the voters are connected; longer under load`,
    'the leader steps down',
  ],
  [
    "contact with any shard's leader, or with a majority of its voters",
    electionTimeoutMs * constant('broker/metadata/shards/quorum-contact', 'SILENCE_TIMEOUTS'),
    '**the broker counts as [cut off](failures.md#clients-that-reach-both-sides)**',
  ],
  ["a transfer of a shard's leadership", electionTimeoutMs, 'the leader cancels the transfer'],
  [
    'a dead member of a shard to return',
    app.SHARD_MEMBER_REPLACE_MS,
    'the member is replaced if there is a spare broker',
  ],
  [
    "a message on the feed of all of a shard's topics",
    metadata.FEED_LOST_MS,
    'the broker subscribes to another member',
  ],
  [
    "an answer from the source of some of a shard's topics",
    metadata.VIEW_LOST_MS,
    'the broker subscribes to another member',
  ],
  [
    'the metadata of a topic that the broker does not hold',
    metadataReadMs,
    'the request fails with `METADATA_UNAVAILABLE`',
  ],
  [
    'a change of the metadata to commit',
    `${time(proposalMs)}, or ${time(metadataReadMs)} without a leader`,
    'the change fails with `TIMEOUT` or `METADATA_UNAVAILABLE`',
    'metadata_proposal',
  ],
  [
    'a linearizable read of the metadata',
    metadataReadMs,
    'the read fails with `METADATA_UNAVAILABLE`',
    'metadata_read',
  ],
  [
    "a survivor's response to `recover-metadata`",
    `${time(recovery.SURVIVOR_CALL_MS)}, or ${time(recovery.SURVIVOR_READ_SEGMENT_MS)} if it reads an open segment`,
    'the command fails, and can be repeated',
  ],
  ['the renewal of the restart lock', RESTART_LOCK_MS, 'another `rolling-restart` can begin'],
]

const REPLICATION: readonly Row[] = [
  [
    'room or a writable segment for a batch',
    "the request's time-out",
    'the batch fails with `TIMEOUT`, and the client retries',
    'produce_queue',
  ],
  [
    "a follower's acknowledgement",
    `${key('replica_ack_timeout_ms')}, and up to ${constant(FOLLOWERS, 'STRETCH_MAX')} times that under load. The result is multiplied by ${constant(FOLLOWERS, 'SEVERAL_PEERS_FACTOR')} if several followers are late, or by ${constant(FOLLOWERS, 'BUSY_FACTOR')} if the follower acknowledges other segments`,
    'the range rolls without the follower, which `segment_ends_without_followers_total` counts',
  ],
  [
    'a disconnected follower to reconnect',
    `\`replica_ack_timeout_ms\` / ${1 / constant(FOLLOWERS, 'RECONNECT_SHARE')}; longer if many segments wait, and no time if it refuses the connection`,
    'the range rolls without the follower',
  ],
  [
    "the leader's disk sync",
    `at least ${key('replica_ack_timeout_ms')}`,
    'the range fails over if it is replicated',
  ],
  [
    "a silent broker's answer to a ping",
    key('replica_ack_timeout_ms'),
    'the broker is [down](failures.md#a-broker-fails) once two servers agree, and its ranges fail over',
  ],
  [
    "a range's leader to renew its lease",
    `${key('lease_ttl_ms')} plus ${Math.round(100 * (SEGMENT.leaseGraceMs / SEGMENT.leaseTtlMs - 1))}%`,
    'the range fails over',
    'lease',
  ],
  [
    'a new lease, on a leader whose lease has expired',
    `${time(range.LEASE_WAIT_TIMEOUT_MS)}, or ${time(range.ORDERED_LEASE_WAIT_MS)} for the batches of a Kafka producer without idempotence`,
    'the waiting writes fail with `NOT_LEADER`',
  ],
  [
    "a leader's metadata to catch up",
    key('lease_ttl_ms'),
    'its lease is withheld, so the range fails over',
    'metadata_lag',
  ],
  [
    'a message from the leader, on a follower',
    key('hw_stale_ms'),
    'the follower redirects its consumers',
  ],
]

const ROLLS: readonly Row[] = [
  [
    "the leader's answer to a request to roll",
    SEGMENT.frozenTimeoutMs,
    'the segment is fenced if the roll is urgent; otherwise the request is repeated',
    'roll_request',
  ],
  [
    'the next segment, on the leader',
    SEGMENT.frozenTimeoutMs,
    'the roll is cancelled, unless a follower has failed',
    'roll',
  ],
  [
    "the remaining replicas' answers to a fence",
    key('fence_wait_ms'),
    'the answers so far decide where the segment ends',
  ],
  [
    'an intact replica, or enough brokers for the next segment',
    RULES.RangesUnavailable.forMs,
    `**${alert('RangesUnavailable')} fires**`,
  ],
  [
    'a damaged replica to count its intact entries, for `force-end`',
    'none',
    'until it has, or its broker is dead, the command fails with `METADATA_UNAVAILABLE`',
  ],
  [
    "the next replicas to store the range's state",
    `${time(SEGMENT.stageTimeoutMs)} without progress, doubling after repeated time-outs up to ${time(SEGMENT.stageTimeoutMs * 2 ** segment.STAGING_DOUBLINGS_MAX)}; longer for a large state`,
    'a new attempt starts',
    'staging',
  ],
  [
    'a roll to commit in the metadata',
    segment.PROPOSAL_OUTCOME_TIMEOUT_MS,
    'the roll is proposed again',
  ],
  [
    'the turn of a split or merge',
    coordinator.RESIZE_QUEUED_MS_MAX,
    'the request fails with `METADATA_CONFLICT`',
  ],
  [
    'a range to finish a roll before it is split or merged',
    SEGMENT.frozenTimeoutMs,
    'the request fails with `METADATA_CONFLICT`',
  ],
  [
    'the old ranges of a split or merge to end, or the new ones to store their state',
    `twice ${key('replica_ack_timeout_ms')}, or ${time(SEGMENT.stageTimeoutMs)} on a retry`,
    'the change is aborted, which `range_resize_aborts_total` counts',
  ],
  [
    'the balancer to move a range',
    coordinator.MOVE_TIMEOUT_MS,
    `the balancer pauses for ${time(coordinator.BALANCER_BACKOFF_MS_MIN)}, doubling up to ${time(coordinator.BALANCER_BACKOFF_MS_MAX)}`,
  ],
  [
    "a segment's move to another zone to begin",
    coordinator.ZONE_MOVE_BEGIN_MS,
    'the segment goes to the end of the queue',
  ],
  [
    "a draining broker's replicas to move",
    `${time(RULES.DrainStalled.forMs)} without progress`,
    `**${alert('DrainStalled')} fires**, and names the cause`,
    'drain',
  ],
]

const STORAGE: readonly Row[] = [
  [
    'a sync of the WAL or the metadata journal',
    `${key('lease_ttl_ms')}, and at least twice \`replica_ack_timeout_ms\``,
    'the broker is [excluded](failures.md#slow-brokers), unless the other disks are as slow',
  ],
  [
    'entries to commit that keep WAL files from being deleted',
    storage.STALLED_SEGMENT_MS,
    'the entries are flushed uncommitted',
  ],
  [
    'free disk space',
    'none',
    `**writes fail with \`STORAGE_FULL\`, and ${alert('DiskFull')} fires**`,
  ],
  [
    'a dead replica to return',
    key('repair_delay_ms'),
    'the replica is replaced if there is a spare broker',
  ],
  [
    'a cleanly stopped replica of a verified segment with two other copies, unless `repair_delay_ms` is set',
    segment.STOPPED_REPAIR_DELAY_MS,
    'the replica is replaced if there is a spare broker',
  ],
  [
    'disk space for a repair or a drain',
    'none',
    `**${alert('UnderReplicated')} or ${alert('DrainStalled')} fires, and names the cause**`,
  ],
  [
    'the next part that a repair copies from another replica',
    repair.REPAIR_FETCH_TIMEOUT_MS,
    `the copy is retried, with a back-off of up to ${time(repair.REPAIR_RETRY_MS_MAX)}`,
  ],
  [
    'a replica to copy a segment or to report its digest',
    `${key('repair_delay_ms')} without progress`,
    `the replica is replaced; **without a spare broker or an intact copy, the broker warns**, after at least ${time(segment.REPAIR_STALL_REPORT_MS_MIN)}`,
    'repair',
  ],
  [
    'a stalled repair that holds up others',
    coordinator.SEALED_RECONCILER_STALL_MS,
    'the segment goes to the end of the queue',
  ],
  [
    'the repair of damage that a scrub has found',
    `${time(repair.SCRUB_REPAIR_STALL_MS)} without progress`,
    'the scrub reports the damage as unrepaired',
  ],
  [
    'the next poll of the client that started a scrub',
    repair.SCRUB_POLL_TIMEOUT_MS,
    'the scrub stops',
  ],
  [
    "a replica's answer to a compaction job",
    `${time(compaction.COMPACTION_CALL_MS)}; longer while it verifies a large segment`,
    'the job is aborted and retried',
  ],
  [
    'a broker to confirm that it still runs a compaction job',
    compaction.COMPACTION_STATUS_MS,
    'the job is aborted and retried',
  ],
]

const OBJECT_STORAGE: readonly Row[] = [
  [
    'a request to the object store',
    constant('io/object-store/open', 'DEFAULT_TIMEOUT_MS'),
    'the request is retried',
  ],
  [
    'offloaded records that a client reads',
    objects.READ_WAIT_MS,
    'the read fails with `NOT_READY`, and the client retries',
  ],
  [
    'an object that fails while the store answers other requests',
    `two readings of ${constant('broker/object-storage/tiering/upload-checker', 'ATTEMPTS')} attempts each`,
    `**${alert('ObjectDamaged')} fires**; the segment is uploaded again if a replica has it`,
  ],
  [
    'the download of a restored segment',
    'none',
    `**the download is retried, and ${alert('UnderReplicated')} fires**`,
  ],
  [
    'an upload to make progress',
    objects.writerTimings(objects.ABANDONED_MS).trustMs,
    `the upload starts again; its old objects are deleted after at least ${time(objects.ABANDONED_MS)}`,
  ],
  [
    "a range's leader, in a backup",
    objects.LEADERLESS_MS,
    'the backup has a [gap](../operate/backup.md#gaps)',
  ],
  ['a segment to be verified, in a backup', objects.BACKUP_WAIT_MS, 'the backup has a gap'],
  ['an open transaction to end, in a backup', objects.BACKUP_WAIT_MS, 'the backup fails'],
  ['any other step of a backup or restore', objects.STEP_RETRY_MS, 'the job fails'],
]

const GROUPS: readonly Row[] = [
  [
    "a native member's heartbeat",
    option('sessionTimeoutMs', MEMBER.sessionTimeoutMs),
    'another member evicts it, or the broker does when a member joins later',
    'group_session',
  ],
  [
    'a native member to release a partition',
    option('releaseTimeoutMs', MEMBER.releaseTimeoutMs),
    'the member releases the partition without finishing its records',
  ],
  [
    "a Kafka member's heartbeat",
    `\`session.timeout.ms\` or ${key('kafka_consumer_session_timeout_ms')}, and [more if its coordinator moves](kafka.md#coordinator-fail-over)`,
    'the member is removed',
    'kafka_session',
  ],
  [
    "a group's next coordinator to take over its sessions in a planned move",
    system.LEADER_CALL_TIMEOUT_MS,
    "the sessions' time-outs start again",
  ],
  [
    'a Kafka member to rejoin, sync or release partitions',
    '`max.poll.interval.ms`',
    'the member is removed, as are [flapping members](kafka-differences.md#flapping-members)',
    'kafka_rebalance',
  ],
  [
    "the leader of a group's or transaction's system topic",
    `${time(system.SYSTEM_RANGE_WAIT_MS)} on that broker, ${time(system.LEADER_CALL_TIMEOUT_MS)} through another`,
    'the call fails with a retriable error',
  ],
  [
    'a producer to end its transaction',
    `${option('transactionTimeoutMs', producer.DEFAULT_TRANSACTION_TIMEOUT_MS)} or \`transaction.timeout.ms\`, plus up to ${time(transactions.ABORT_GRACE_MS_MAX)}, or ${time(transactions.FAIL_OVER_GRACE_MS)} after a broker has gone down`,
    'the coordinator aborts the transaction',
  ],
  [
    "a partition's leader to write a transaction's marker",
    transactions.MARKER_CALL_MS,
    'the marker is sent again until it is written',
  ],
  [
    "the markers of a producer's previous transaction",
    transactions.MARKERS_WAIT_MS,
    'the call fails with `CONCURRENT_TRANSACTIONS`, and is retried',
  ],
  [
    'an open transaction to get its marker, on a partition',
    `${key('transaction_max_timeout_ms')} plus ${time(transactions.STALLED_TRANSACTION_GRACE_MS)}`,
    `**${alert('TransactionStalled')} fires**`,
  ],
  [
    'a backup to release the commits that it holds',
    transactions.COMMIT_HOLD_MS,
    'the commits go ahead',
  ],
]

const SCHEDULES: readonly Row[] = [
  [
    "a schedule log's leader to deliver a due record",
    schedules.STEP_IN_MS,
    'the first follower delivers it, and each further one waits as long again',
  ],
  [
    'a partition to store a delivery',
    schedules.SCHEDULE_CALL_MS,
    `**it is sent again, and ${alert('SchedulesLate')} fires after a minute**`,
  ],
  [
    'a replica that has loaded the log, to answer a query or a cancellation',
    schedules.SCHEDULE_CALL_MS,
    'the call fails with a retriable error',
  ],
]

const CLOSED = 'the connection is closed'
const CLIENTS: readonly Row[] = [
  ['a TLS handshake', constant('io/tls/acceptor', 'HANDSHAKE_TIMEOUT_MS'), CLOSED],
  ["a client's hello and login", key('hello_timeout_ms'), CLOSED],
  [
    "an OIDC issuer's keys, for a token with an unknown key",
    auth.KEYS_REFRESH_WAIT_MS,
    'the login fails, and the fetch continues',
  ],
  ['another 4 KiB of a frame', key('frame_timeout_ms'), CLOSED],
  ['a client to read its responses', key('answer_timeout_ms'), CLOSED],
  [
    'records for a fetch',
    `the request's wait, at most ${time(constant('broker/api/fetch', 'WAIT_MS_MAX'))}`,
    'the fetch returns what there is',
  ],
  [
    'the successor of a leader that is down, in a Kafka lookup or a call to a coordinator',
    forwarding.FAILOVER_WAIT_MS,
    'the request goes on with the old leader, and later ones do not wait',
  ],
  [
    'a read through another broker',
    forwarding.ROUTED_READ_TIMEOUT_MS,
    'the read fails with `TIMEOUT`',
  ],
  [
    "a Kafka Produce request's batches to be acknowledged",
    `the request's time-out, but at least ${time(kafka.PRODUCE_TIMEOUT_MS_MIN)}, or ${time(kafka.NO_ACKS_TIMEOUT_MS_MIN)} with \`acks=0\``,
    'the batches fail with `REQUEST_TIMED_OUT`',
  ],
  [
    "former leaders to [pass on](kafka-forwarding.md) a Kafka client's batches",
    `${Math.round(100 * (1 - constant('broker/forwarding/ordered/partition-queue', 'APPEND_TIMEOUT_SHARE')))}% of the request's time-out, at most ${time(forwarding.DRAIN_MS_MAX)}`,
    `the next batch is appended; for the first ${time(forwarding.RESEND_FOR_MS)}, a client that resends in order is disconnected instead`,
  ],
  [
    "a former leader to answer a Kafka consumer's fetch",
    forwarding.HANDOVER_UNANSWERED_MS,
    'the new leader serves the offset',
  ],
  [
    "a Kafka consumer to handle a former leader's response",
    `${time(forwarding.HANDOVER_STALLED_MS)} plus twice its usual time for a response, doubling whenever it drops the new leader's records; at most ${time(forwarding.HANDOVER_STALLED_MS_MAX)}`,
    'the new leader serves the offset',
  ],
  ['a request on an idle Kafka connection', kafka.CONNECTION_IDLE_MS_MAX, CLOSED],
  [
    'the headers of an HTTP request',
    `${time(httpServer.HTTP_STALL_MS)}, which Node.js checks every 30 s`,
    CLOSED,
  ],
  ['another 4 KiB of an HTTP body', httpServer.HTTP_STALL_MS, CLOSED],
  ['a whole HTTP request', httpServer.HTTP_REQUEST_TIMEOUT_MS, CLOSED],
  ['any traffic until an HTTP response has been sent', httpServer.HTTP_IDLE_TIMEOUT_MS, CLOSED],
  ['a request on an idle HTTP connection', httpServer.HTTP_KEEP_ALIVE_MS, CLOSED],
  [
    'records that were sent over HTTP to be acknowledged',
    http.HTTP_PRODUCE_TIMEOUT_MS,
    'those records fail; the error has every result if others were stored',
  ],
  [
    'a response from the schema registry',
    schemas.REGISTRY_REQUEST_TIMEOUT_MS,
    'the record is not decoded',
  ],
  ['the result of a Walrus request', walrus.REQUEST_TIMEOUT_MS, 'the response is `ERR`'],
]

const CONTINUES = 'the shutdown continues'
const SHUTDOWN: readonly Row[] = [
  [
    'ranges to move, and [Kafka clients to follow](kafka-forwarding.md#a-stopping-broker)',
    `${key('drain_timeout_ms')}; ranges get ${time(control.DRAIN_STALL_MS)} without progress if too few brokers can take them`,
    CONTINUES,
  ],
  [
    'Kafka logins that have begun',
    `${time(kafka.SHUTDOWN_LOGIN_WAIT_MS)}, and at most half of what is left of \`drain_timeout_ms\``,
    'their connections are closed',
  ],
  ['the requests in flight', key('drain_timeout_ms'), CONTINUES],
  [
    'the last flush to segment files',
    `what those waits leave, plus ${time(server.LAST_FLUSH_MS_MIN)}`,
    'the next start replays the WAL',
  ],
  ['the leadership of shards to move', server.SHARD_HANDOVER_MS, CONTINUES],
  ['pending changes of the metadata', metadata.PROPOSALS_CLOSE_MS, CONTINUES],
  [
    'the whole shutdown',
    server.STALLED_PHASE_MS,
    '**the broker warns at that interval**; a second signal or SIGKILL ends the process',
    'shutdown',
  ],
]

const SDK: readonly Row[] = [
  [
    'a connection and its handshake',
    option('connectTimeoutMs', network.DEFAULT_CONNECT_TIMEOUT_MS),
    'the attempt fails, and is retried',
  ],
  [
    'a call with all its retries',
    option('requestTimeoutMs', network.DEFAULT_REQUEST_TIMEOUT_MS),
    'the call fails',
  ],
  [
    'any data from a broker, while a request waits or a stream is active',
    network.QUIET_MS + network.SECOND_BROKER_MS,
    'the client asks another broker [about a fail-over](sdk.md#fail-over)',
  ],
  [
    'any data from a broker, while requests are open',
    `${time(network.DEAD_TICKS * network.KEEP_ALIVE_TICK_MS)}, or ${time(network.DEAD_WITHOUT_PING_TICKS * network.KEEP_ALIVE_TICK_MS)} if back-pressure blocks a ping`,
    CLOSED,
  ],
  [
    "the application's token function",
    network.TOKEN_CALL_TIMEOUT_MS,
    'the login fails; a later result is used for the next one',
  ],
  [
    'a record to be acknowledged',
    option('deliveryTimeoutMs', producerSettings({}).deliveryTimeoutMs),
    '`send` fails',
  ],
  [
    'an unavailable partition, in a consumer',
    `${option('unavailableTimeoutMs', CONSUMER.unavailableTimeoutMs)}; by default none in a group`,
    'the read fails',
  ],
  [
    'an open transaction that holds up a read to the end',
    option('openTransactionTimeoutMs', CONSUMER.openTransactionTimeoutMs),
    'the read fails with `TIMEOUT`',
  ],
  [
    'a broker to record that a member leaves its group',
    member.LEAVE_TIMEOUT_MS,
    'the member closes, and its peers evict it',
  ],
]

/** The table has a column of labels only if one of its waits is counted. */
function section(title: string, rows: readonly Row[]): string {
  const columns = rows.some((row) => row[3] !== undefined) ? 4 : 3
  const line = (...cells: string[]): string => `| ${cells.slice(0, columns).join(' | ')} |`
  return [
    `## ${title}\n`,
    line('waiting for', 'limit', 'then', 'label'),
    `|${'---|'.repeat(columns)}`,
    ...rows.map(([what, limit, exit, label]) =>
      line(
        what,
        typeof limit === 'number' ? time(limit) : limit,
        exit,
        label === undefined ? '' : `\`${label}\``,
      ),
    ),
  ].join('\n')
}

export function timeoutsReference(): string {
  return `# Time-outs

<!-- Made from test/tidy/timeouts-reference.ts by test/tidy/docs.test.ts. -->

These tables list what a broker or the SDK waits for, and how each wait ends. Named limits are [configuration keys](config.md) or [SDK options](sdk.md), shown with their defaults.
A time-out with a label is counted in \`eastguard_timeouts_total\`, under that \`state\`.

Where the outcome is in **bold**, the broker reports the fault and keeps trying, because giving up could lose acknowledged data. These waits end when the cause is gone or an operator acts.
Brokers evaluate their alerts every ${time(monitoring.ALERT_EVALUATION_MS)}, so an alert can fire later than its limit.

${section('Start-up', STARTUP)}

${section('Membership and links', MEMBERSHIP)}

${section('Metadata', METADATA)}

${section('Replication', REPLICATION)}

${section('Rolls and moves', ROLLS)}

${section('Disks, repair and compaction', STORAGE)}

A disk operation that never returns cannot be cancelled. Replicated ranges move away from such a broker, but its single-replica topics wait until the disk
responds, and their clients time out.

${section('Object storage', OBJECT_STORAGE)}

${section('Groups and transactions', GROUPS)}

${section('Scheduled records', SCHEDULES)}

${section('Client connections', CLIENTS)}

${section('Shutdown', SHUTDOWN)}

${section('SDK', SDK)}
`
}
