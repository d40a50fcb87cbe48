// Every case in which a checker accepts a loss, a repeat, an error or missing progress, or in which a
// plan leaves out a fault. The code names its entry with `exempt`, and a test finds entries that no
// code names. A reason cites the page of `docs/` that tells users about the behaviour, if there is one.
//
// Do not add an entry to make a run pass before you know that the product is right.

export const EXEMPTIONS = {
  // Faults beyond what the product tolerates.
  'one-disk-lost':
    'Only one disk is lost at a time, and only with three replicas (reference/edge-cases.md).',
  'rolled-back-disk':
    'A disk that is rolled back within one start gives stale answers, so no other broker fails in that run (reference/edge-cases.md).',
  'damaged-last-write':
    'Damage to the last write of a log looks like a torn write until its sync mark follows (reference/edge-cases.md).',
  'damage-to-first-upload':
    'An object is damaged only while brokers still have its segment (limitations.md).',
  'one-wrong-clock':
    'The median of the clocks outvotes only one wrong clock (reference/failures.md).',
  'start-with-wrong-clock':
    'A lone broker takes an error below an hour for an outage. One of two stamps segments by its own slow clock (reference/failures.md).',
  'second-cluster':
    'A client that does not know the cluster id yet could adopt an accidental second cluster (limitations.md).',
  'last-seed': 'A starting broker may depend on one seed, which must therefore stay.',
  'survivor-of-shard-0':
    'A recovery needs a surviving voter of shard 0 (operate/disaster.md#recover-from-a-lost-majority).',
  'copies-after-undone-drain':
    'The caught-up probe covers only a start, so the operator asks for the margin after an undone drain (reference/failures.md#the-margin).',
  'move-between-cores':
    'A sealed replica or a vote that moves between the cores of a server is on both until the move is done.',

  // Lost records.
  'acks-below-all':
    'With acks 1 or 0, a record may be lost, repeated or reordered, but not change once it was read (reference/edge-cases.md).',
  'kafka-without-idempotence':
    'Under faults, a Kafka producer without idempotence keeps its order only on one connection (reference/kafka-forwarding.md).',
  'only-replica-lost':
    'Records with one replica are checked only until a disk is lost (reference/edge-cases.md).',
  'damaged-only-replica':
    'After a flipped bit, a lone broker may answer DAMAGED or refuse to start (reference/damaged-files.md).',
  'damaged-disk':
    'A disk that was wiped, rolled back or damaged counts as having every record, and damaged files are not compared.',
  'reported-loss':
    'A recovery may lose a record if it reports the loss (operate/disaster.md#recover-from-a-lost-majority).',
  'state-lost-in-recovery':
    "A group's offsets are lost with their replicas or their metadata (operate/disaster.md#recover-from-a-lost-majority).",
  'inconsistent-backup':
    'A backup that says that it is inconsistent can hold a part of a transaction (limitations.md).',
  'restore-lowers-offset':
    'A restore lowers a committed offset that lies beyond the records, so the check reads its metadata.',

  // Removed and skipped records.
  'clock-estimate':
    "Records may go half a second early, because brokers hear each other's clocks with a delay.",
  'delay-by-wrong-clock':
    "With a wrong clock, a delay counts from the peers' clocks, which are heard late, or from one that is up to a minute ahead.",
  'old-policy':
    'A broker that missed a change applies the old policy, but only to records sent before the change.',
  'size-order-with-wrong-clock':
    'With fewer than three brokers and a wrong clock, size retention may trim the wrong range first (reference/failures.md).',
  'size-excess':
    'Retention removes whole segments, so a topic stays somewhat above `retention_bytes` (reference/topics.md).',
  'shared-segments-stay':
    'Records from before a topic got a limit per partition may outlast it, so its size has no upper bound (reference/kafka-configs.md).',
  'short-delete-retention':
    'A read can miss a deletion if `delete_retention_ms` is 2 s or less (develop/compaction.md).',
  'last-tombstone':
    "Compaction keeps a partition's last record, so that clients can commit the end offset.",
  'compaction-on-request':
    'Without `max_compaction_lag_ms` the last records start no job, and after a full disk the next one waits five minutes (reference/topics.md).',
  'group-starts-at-latest':
    "A group skips what precedes its first assignment or a reset, if it asked for 'latest' (reference/consumers.md).",
  'reset-behind-records': 'A member adopts a reset only after the records that it fetched before.',
  'unfinished-pipeline':
    'The last records that a pipeline took before it was closed may have no output.',

  // Errors and unknown outcomes.
  'retriable-error':
    'Under faults, any call may fail with a retriable error. After them, it must succeed.',
  'read-fails-under-faults':
    'A read may fail under faults, unless it says that the topic, partition or offset does not exist, or reports a bug.',
  'read-meets-disk-error':
    'A read of the only replica may fail if its disk reports an error meanwhile.',
  'unknown-outcome':
    'A request that failed with an unknown outcome may have taken effect or not (reference/edge-cases.md).',
  'late-request-of-another-client':
    'After an admin call that failed or reached its time-out, an attempt may take effect for another 17 s, and so after the calls of another client (reference/sdk.md#administration).',
  'repeated-deletion':
    'A deletion whose answer was lost gives UNKNOWN_TOPIC when it is repeated (reference/native-protocol.md).',
  'overtaken-policy-change':
    'A request fails with INVALID_POLICY if a concurrent one has changed the topic.',
  'resize-refused': 'A topic may not exist yet, or have a range that cannot be split.',
  'gap-after-failed-send':
    'After a failed send, those behind it can fail with OUT_OF_ORDER_SEQUENCE (reference/failures.md#network-partitions).',
  'offset-of-old-duplicate':
    'The leader may have forgotten the offset of an old duplicate, and answer -1 (reference/sdk.md).',
  'first-send-to-recreated-topic':
    'A producer that knew a topic before it was created again fails one send with UNKNOWN_TOPIC (reference/sdk.md).',
  'aborted-transaction':
    'Faults can delay a transaction until the brokers abort it and fence its epoch (develop/transactions.md).',
  'replaced-process':
    'A process that was closed or has a successor may end with CLOSED or PRODUCER_FENCED.',
  'init-of-suspended-process':
    'As in Kafka, the last `init()` wins, so a process that was suspended before its `init()` fences its successor (develop/transactions.md).',
  'late-request-of-version-1':
    'As in Kafka, `transaction.version=1` cannot tell a delayed request from one of the next transaction.',
  'member-exits-on-time-out':
    "A member's first join and its close have time-outs (reference/consumers.md).",
  'late-join-of-crashed-member':
    "The join of a crashed static member can arrive after its successor's, and fence that.",
  'lapsed-member':
    'A member that has missed a deadline, by a clock up to 5 % fast, may be fenced or overlap with the next owner (reference/edge-cases.md).',
  'group-became-classic':
    'A member of the consumer protocol that was removed gets GROUP_ID_NOT_FOUND if the group has become classic, as in Kafka.',
  'classic-names-topics':
    'The classic protocol names topics, so a member cannot tell a recreated one from its predecessor.',
  'recovery-refused':
    'A recovery is refused while a survivor is down or another is running (operate/disaster.md#recover-from-a-lost-majority).',
  'broker-exits-after-disk-error':
    'A broker stops when its disk reports an error, and is started again.',
  'stale-disk-is-refused':
    'A broker with an old copy of its disk is refused, and rejoins once it is wiped (operate/disaster.md#damaged-files).',

  // Progress and balance.
  'safety-mode': 'In half of the runs the faults last until the end, so only safety is checked.',
  'lasting-cut':
    'While two brokers cannot reach each other, only the metadata must work, through some broker.',
  'isolation-with-packet-loss':
    'With packet loss, a slow answer cannot be attributed to an isolated broker.',
  'leaderless-shard': 'A shard with a healthy, connected majority has 20 s to elect a leader.',
  'recently-dead-voter': 'Peers may take a stopped broker for alive for 25 s, and give it votes.',
  'voter-without-successor':
    'A dead or draining voter stays while no broker can replace it (reference/membership.md).',
  'uneven-shards': "A broker's number of shards may differ from the mean by a fifth, or by two.",
  'lagging-totals': 'A broker uses the totals of a shard that it does not host for up to 6 s.',

  // Limits of the simulation.
  'sampled-durability':
    'Only a sample of the records is looked for on the disks, because each search is expensive.',
  'expiring-topic':
    'Retention drops the segments of one topic during the checks, so only its offsets and leftovers are checked.',
  'compacted-log-index':
    'A copy of a shard is not compared at an index that the log dropped before the checker saw it.',
  'sole-voter-term':
    'A sole voter may lead before its term is durable, since no other node has seen the term.',
  'restarted-voter': 'A new voter that is down or has just started does not know the commit index.',
  'short-outages':
    'Outages of the combined plans last at most 10 s, to leave time for the workloads.',
  'least-pools': 'A smaller pool would refuse streams, and make polls wait for seconds.',
} as const

/** The same for `test/system/torture`. Each entry quotes the code in its file, and the test looks for it. */
export const TORTURE_EXEMPTIONS: readonly (readonly [
  file: string,
  code: string,
  reason: string,
])[] = [
  ['replicated/partition-oracle.ts', 'if (!this.firm) return', EXEMPTIONS['acks-below-all']],
  [
    'replicated/replica-comparison.ts',
    "state === 'open'",
    'A replica of an open segment may lag, or end with a torn block.',
  ],
  ['replicated/replica-comparison.ts', '(endEntry ?? 0) > 0', 'An empty segment needs no file.'],
  [
    'replicated/scenario.ts',
    'COPIED_MS',
    'A new replica has a minute to copy and flush its segments.',
  ],
  [
    'replicated/scenario.ts',
    'MAJORITY_LOST',
    'Writes may pause for any time without a majority (limitations.md).',
  ],
  [
    'replicated/writers.ts',
    'if (!this.closed)',
    'A send that fails because its client is being closed is not reported.',
  ],
  [
    'metadata/cpu-starvation.ts',
    'starvedMs',
    'Every limit on latency grows by the time that the processes waited for a core.',
  ],
  [
    'metadata/topic-creator.ts',
    'IMPOSSIBLE',
    'A creation may fail under faults, and its topic may then exist or not.',
  ],
  ['netns/load.ts', 'place.offset >= 0', EXEMPTIONS['offset-of-old-duplicate']],
  [
    'netns/scenario.ts',
    'gapMs === undefined',
    'Some partitions have no limit on the pause of writes (reference/failures.md#network-partitions).',
  ],
  [
    'netns/scenario.ts',
    'SDKS_REASON',
    'The SDK retries until its deadline, so only its error is checked, not its time.',
  ],
  ['netns/scenario.ts', 'offset === undefined ||', EXEMPTIONS['unknown-outcome']],
  [
    'grow/scenario.ts',
    'EVEN_WITHIN',
    "A broker's number of shards may differ from the mean by a fifth.",
  ],
]

type Exemption = keyof typeof EXEMPTIONS

/** Marks the condition or the value that grants an exemption. Returns `value`, or true. */
export function exempt(name: Exemption): true
export function exempt<const T>(name: Exemption, value: T): T
export function exempt(_name: Exemption, ...value: readonly unknown[]): unknown {
  return value.length === 0 ? true : value[0]
}
