// The orderings between durations that no timings.ts can assert, because the layers forbid the
// import or because one side is a default of the configuration.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as app from '../../src/app/broker/timings.ts'
import { KEYS } from '../../src/app/config/keys.ts'
import { configOf } from '../../src/app/config/load.ts'
import * as cores from '../../src/app/cores/timings.ts'
import * as auth from '../../src/broker/auth/timings.ts'
import { REPLICATION_DEFAULTS } from '../../src/broker/common/options.ts'
import * as common from '../../src/broker/common/timings.ts'
import * as control from '../../src/broker/control/timings.ts'
import * as coordinator from '../../src/broker/coordinator/timings.ts'
import * as forwarding from '../../src/broker/forwarding/timings.ts'
import * as groups from '../../src/broker/groups/timings.ts'
import * as metadata from '../../src/broker/metadata/timings.ts'
import * as range from '../../src/broker/range/timings.ts'
import * as recovery from '../../src/broker/recovery/timings.ts'
import * as repair from '../../src/broker/repair/timings.ts'
import * as system from '../../src/broker/system/timings.ts'
import * as transactions from '../../src/broker/transactions/timings.ts'
import { LINK_SETTINGS } from '../../src/broker/transport/links/settings.ts'
import * as cli from '../../src/cli/timings.ts'
import * as admin from '../../src/client/admin/timings.ts'
import { groupSettings } from '../../src/client/group/settings.ts'
import * as member from '../../src/client/group/timings.ts'
import * as network from '../../src/client/network/timings.ts'
import { producerSettings } from '../../src/client/producer/settings.ts'
import * as producer from '../../src/client/producer/timings.ts'
import * as sdkTransaction from '../../src/client/transaction/timings.ts'
import * as liveness from '../../src/core/group/timings.ts'
import * as segment from '../../src/core/segment/timings.ts'
import { SWIM_SETTINGS } from '../../src/core/swim/types.ts'
import * as httpServer from '../../src/io/http/timings.ts'
import * as http from '../../src/listeners/http/timings.ts'
import * as kafka from '../../src/listeners/kafka/timings.ts'
import * as walrus from '../../src/listeners/walrus/timings.ts'
import * as groupModel from '../../src/model/group/timings.ts'
import { CHANGE_MS_MAX, CHANGE_REFUSAL_MS, CHANGE_STALL_MS } from '../../src/model/limits.ts'
import { replicationOptions } from '../../src/server/startup/replication.ts'
import * as server from '../../src/server/timings.ts'
import { constant } from './source-constants.ts'

type Ordering = readonly [reason: string, shorterMs: number, longerMs: number]

const CONFIG = configOf()
const SEGMENT = replicationOptions(CONFIG).segmentTiming
const { deliveryTimeoutMs } = producerSettings({})
const { sessionTimeoutMs } = groupSettings({ group: 'group', topics: ['topic'] })
const { electionTimeoutMs, heartbeatMs, timeoutMs: proposalMs } = app.METADATA_TIMING
const metadataReadMs = proposalMs / 2
const electionMs = electionTimeoutMs * (1 + constant('core/raft/raft', 'ELECTION_SPREAD'))
const raftLeaseMs = electionTimeoutMs * constant('core/raft/leader', 'LEASE_SHARE')
const idleRenewalMs =
  SEGMENT.leaseTtlMs * constant('broker/control/lease-renewer', 'IDLE_TTL_SHARE')
/** A broker that led both a range and its shard has died: the new coordinator waits out the lease. */
const failOverMs = electionMs + SEGMENT.leaseGraceMs
/** The default of `request.timeout.ms` in Kafka's clients. */
const kafkaRequestMs = 30_000

const SAFETY: readonly Ordering[] = [
  [
    'a server with a hung core ends before its other cores take over the copies and votes',
    cores.HUNG_MS + 3 * cores.ESCALATION_MS + cores.HEARTBEAT_MS,
    Math.min(CONFIG.repairDelayMs, app.SHARD_MEMBER_REPLACE_MS),
  ],
  [
    "a shard leader's lease ends before another leader can be elected",
    raftLeaseMs,
    electionTimeoutMs,
  ],
  [
    'a producer is remembered for as long as the SDK retries its batches',
    deliveryTimeoutMs,
    CONFIG.producerIdExpiryMs,
  ],
  [
    'a producer is remembered for as long as its transaction can be open',
    CONFIG.transactionMaxTimeoutMs + transactions.FAIL_OVER_GRACE_MS,
    CONFIG.producerIdExpiryMs,
  ],
  [
    'an idle producer can miss a renewal under the shortest expiry of transactional ids',
    2 * sdkTransaction.ID_RENEWAL_MS,
    KEYS.transactional_id_expiry_ms.least,
  ],
  [
    'a stalled broker refuses changes until those that waited have passed their read barrier',
    metadataReadMs,
    CHANGE_REFUSAL_MS,
  ],
  [
    'an administrative change cannot commit after the SDK has stopped waiting for it',
    CHANGE_STALL_MS + metadataReadMs + proposalMs,
    CHANGE_MS_MAX,
  ],
  [
    'a drain ends before a Kafka client resends its batches',
    forwarding.DRAIN_MS_MAX,
    kafkaRequestMs,
  ],
  [
    'a batch without a sequence is refused before its client resends it',
    range.ORDERED_LEASE_WAIT_MS,
    kafkaRequestMs,
  ],
  [
    'a former leader that hangs loses its link before a drain gives up',
    LINK_SETTINGS.pingMs + LINK_SETTINGS.pongTimeoutMs,
    forwarding.DRAIN_MS_MAX,
  ],
]

const BROKERS: readonly Ordering[] = [
  [
    "a shard leader's lease survives a lost heartbeat",
    2 * heartbeatMs + metadata.RAFT_LINGER_MS,
    raftLeaseMs,
  ],
  [
    "an idle range's lease outlasts the election of its coordinator",
    idleRenewalMs + electionMs,
    SEGMENT.leaseTtlMs,
  ],
  ['a read barrier outlasts an election', electionMs, metadataReadMs],
  [
    'a lost request for a read barrier is repeated in time',
    metadata.SHARD_RESEND_MS,
    metadataReadMs,
  ],
  [
    'a lookup of a topic outlasts a silent source of metadata',
    metadata.VIEW_LOST_MS,
    metadataReadMs,
  ],
  [
    'an ordinary election is not logged as a missing leader',
    electionMs,
    metadata.LEADERLESS_WARNING_MS,
  ],
  [
    "a transfer of a shard's leadership ends before the next begins",
    electionTimeoutMs,
    metadata.TRANSFER_PAUSE_MS_MIN,
  ],
  [
    'a stopping broker waits for a whole transfer of leadership',
    electionTimeoutMs,
    server.SHARD_HANDOVER_MS,
  ],
  [
    'a reconciler learns the outcome of a proposal before it proposes again',
    proposalMs,
    segment.PROPOSAL_OUTCOME_TIMEOUT_MS,
  ],
  [
    'a crashed broker is avoided until a confirmed suspicion declares it dead',
    (2 + SWIM_SETTINGS.suspicionPeriods) * SWIM_SETTINGS.periodMs,
    segment.FAILED_BROKER_BACKOFF_MS_MIN,
  ],
  [
    'a report of a full disk is repeated before it expires',
    2 * idleRenewalMs,
    coordinator.FULL_DISK_REPORT_TTL_MS,
  ],
  [
    'a read through another broker outlasts a fail-over',
    failOverMs,
    forwarding.ROUTED_READ_TIMEOUT_MS,
  ],
  [
    "a transaction's time-out is postponed for a whole fail-over",
    failOverMs,
    transactions.FAIL_OVER_GRACE_MS,
  ],
  [
    "the lookup of a Kafka group's topics lasts for two heartbeats",
    2 * CONFIG.kafkaConsumerHeartbeatIntervalMs,
    groups.TOPIC_LOOKUP_TTL_MS,
  ],
  [
    "a fetch of an issuer's keys has time for both of its requests",
    2 * constant('io/oidc/key-source', 'TIMEOUT_MS'),
    auth.KEYS_FETCH_MS_MAX,
  ],
  [
    "a shutdown has time to answer the groups' watches",
    groupModel.GROUP_WATCH_MS,
    CONFIG.drainTimeoutMs,
  ],
  [
    'a shutdown has time for Kafka clients to refresh their metadata',
    kafka.SHUTDOWN_REFRESH_WAIT_MS,
    CONFIG.drainTimeoutMs,
  ],
  [
    'a shutdown that uses all its waits is not reported as stalled',
    2 * CONFIG.drainTimeoutMs +
      server.LAST_FLUSH_MS_MIN +
      server.SHARD_HANDOVER_MS +
      metadata.PROPOSALS_CLOSE_MS,
    server.STALLED_PHASE_MS,
  ],
]

const CLIENTS: readonly Ordering[] = [
  [
    'a broker reports a missing shard leader before the SDK takes it for silent',
    metadataReadMs,
    network.BROKER_ATTEMPT_MS,
  ],
  [
    "a broker that waits for a silent peer's report is not itself taken for silent",
    common.PEER_REPORT_TIMEOUT_MS,
    network.BROKER_ATTEMPT_MS,
  ],
  [
    'a broker that reads the ages of records is not taken for silent',
    groups.RECORD_AGE_READS_MS,
    network.BROKER_ATTEMPT_MS,
  ],
  [
    'a call can wait for an earlier change to settle, and still make its own',
    CHANGE_MS_MAX + network.AFTER_CHANGE_MS,
    network.DEFAULT_REQUEST_TIMEOUT_MS,
  ],
  [
    'the SDK reports a slow token function before the broker closes the connection',
    network.TOKEN_CALL_TIMEOUT_MS,
    CONFIG.helloTimeoutMs,
  ],
  [
    "a login that waits for an issuer's keys is answered before the SDK gives up",
    auth.KEYS_REFRESH_WAIT_MS,
    network.DEFAULT_CONNECT_TIMEOUT_MS,
  ],
  [
    'the SDK can renew a token that was accepted late',
    network.LOGIN_RENEWAL_DELAY_MS_MIN,
    auth.LATE_TOKEN_LIFETIME_MS,
  ],
  ['a fail-over does not count as a long stall of a producer', failOverMs, producer.LONG_STALL_MS],
  ['the SDK does not warn of an ordinary fail-over', failOverMs, network.STALL_WARNING_MS],
  ['an automatic commit outlasts a fail-over', failOverMs, member.BACKGROUND_CALL_TIMEOUT_MS],
  [
    'a member has time to repeat a heartbeat that got no answer',
    liveness.HEARTBEAT_INTERVAL_MS_MAX + member.GROUP_ATTEMPT_MS_MIN + member.GROUP_BACKOFF_MS_MAX,
    sessionTimeoutMs,
  ],
  [
    'busy handlers let heartbeats run in the shortest session',
    member.HEARTBEAT_YIELD_MS,
    groupModel.SESSION_TIMEOUT_MS_MIN / 3,
  ],
  [
    "the brokers accept the SDK's default time-out of transactions",
    producer.DEFAULT_TRANSACTION_TIMEOUT_MS,
    CONFIG.transactionMaxTimeoutMs,
  ],
  [
    'one silent broker does not let the scrubs of the others expire',
    admin.SCRUB_ANSWER_MS + admin.JOB_POLL_MS,
    repair.SCRUB_POLL_TIMEOUT_MS,
  ],
  [
    'the SDK waits for a metadata recovery that reads a segment',
    recovery.SURVIVOR_CALL_MS + recovery.SURVIVOR_READ_SEGMENT_MS,
    admin.METADATA_RECOVERY_TIMEOUT_MS,
  ],
  [
    "a broker's retries of a transaction's request end before a Kafka client gives up",
    transactions.TRANSACTION_RETRY_MS + system.LEADER_CALL_TIMEOUT_MS,
    kafkaRequestMs,
  ],
  [
    'a quiet tail is not closed as an idle HTTP connection',
    http.TAIL_HEARTBEAT_MS,
    httpServer.HTTP_IDLE_TIMEOUT_MS,
  ],
  [
    'a write over HTTP reports its time-out before its connection is closed',
    http.HTTP_PRODUCE_TIMEOUT_MS,
    httpServer.HTTP_IDLE_TIMEOUT_MS,
  ],
  ['a command learns why a change of the metadata failed', proposalMs, cli.COMMAND_CALL_TIMEOUT_MS],
  [
    'a survey does not take a broker without a shard leader for silent',
    metadataReadMs,
    cli.SURVEY_ANSWER_MS,
  ],
  [
    "a cluster does not count as settled before its coordinators' alerts arrive",
    control.ALERT_BROADCAST_MS,
    cli.CLUSTER_STABLE_MS,
  ],
  [
    'a cluster does not count as settled between two steps of moving shards',
    metadata.SHARD_REBALANCE_TICK_MS,
    cli.CLUSTER_STABLE_MS,
  ],
  [
    'publish and consume outlast a fail-over',
    failOverMs,
    Math.min(cli.PUBLISH_TIMEOUT_MS, cli.CONSUME_UNAVAILABLE_MS),
  ],
  [
    "walrus-cli receives the broker's own time-out",
    walrus.REQUEST_TIMEOUT_MS,
    cli.WALRUS_RESPONSE_TIMEOUT_MS,
  ],
]

function broken(orderings: readonly Ordering[]): Ordering[] {
  return orderings.filter(([, shorterMs, longerMs]) => !(shorterMs < longerMs))
}

test('the default durations keep the orderings that safety needs', () => {
  assert.deepEqual(broken(SAFETY), [])
})

test("the default durations keep the orderings between a broker's subsystems", () => {
  assert.deepEqual(broken(BROKERS), [])
})

test('the default durations keep the orderings between clients and brokers', () => {
  assert.deepEqual(broken(CLIENTS), [])
})

test('a lease lasts longer on the coordinator than on the leader, at both bounds of lease_ttl_ms', () => {
  for (const leaseTtlMs of [KEYS.lease_ttl_ms.least, KEYS.lease_ttl_ms.most])
    assert.ok(replicationOptions({ ...CONFIG, leaseTtlMs }).segmentTiming.leaseGraceMs > leaseTtlMs)
})

test('the replication defaults that the timings files assert on are those of the configuration', () => {
  assert.deepEqual(replicationOptions(CONFIG), REPLICATION_DEFAULTS)
})
