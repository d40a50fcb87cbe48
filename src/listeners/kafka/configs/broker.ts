// This broker's settings under Kafka's names. docs/reference/kafka-configs.md lists them.

import { type Address, formatAddress } from '../../../base/address.ts'
import { KAFKA_SESSION_MS_MAX, KAFKA_SESSION_MS_MIN } from '../../../model/group/timings.ts'
import { TRANSACTION_LIMITS } from '../../../model/transaction/types.ts'
import type { KafkaNode } from '../brokers.ts'
import type { KafkaClientSession } from '../handler.ts'
import { CONSUMER_TIMING } from '../settings.ts'
import { CONNECTION_IDLE_MS_MAX } from '../timings.ts'
import { CONFIG_SOURCE, type DescribedConfig, describeDefaults } from './describe.ts'
import { boundsOf } from './group.ts'
import { CONFIG_TYPE, INT_MAX } from './values.ts'

/** The Kafka release whose API versions are closest. Some web consoles choose features by it. */
const PROTOCOL_VERSION = '3.7'
const { BOOLEAN, STRING, INT, LONG, LIST } = CONFIG_TYPE

/** A config without a value is left out. */
type Row = readonly [
  name: string,
  type: number,
  value: boolean | number | string | null | undefined,
]

export function describeBroker(
  { broker, context, settings }: KafkaClientSession,
  self: KafkaNode | undefined,
): DescribedConfig[] {
  const defaults = broker.topics.resolvePolicy(context, {})
  const { consumerTiming = CONSUMER_TIMING, transactions = TRANSACTION_LIMITS } = settings
  const { offsetsRetentionMs = Infinity, hasSasl, hasTls } = settings
  const protocol = `${hasSasl ? 'SASL_' : ''}${hasTls ? 'SSL' : 'PLAINTEXT'}`
  const name = context.listener?.name.toUpperCase()
  const listener = (address: Address): string => `${name ?? protocol}://${formatAddress(address)}`
  const intervalMs = boundsOf(settings, 'heartbeatIntervalMs')
  const timeoutMs = boundsOf(settings, 'sessionTimeoutMs')
  const rows: readonly Row[] = [
    ['advertised.listeners', LIST, self && listener(self)],
    ['auto.create.topics.enable', BOOLEAN, settings.autoCreateTopics],
    ['broker.id', INT, self?.nodeId],
    ['broker.rack', STRING, self?.rack],
    ['connections.max.idle.ms', LONG, CONNECTION_IDLE_MS_MAX],
    ['default.replication.factor', INT, defaults.replicationFactor],
    ['delete.topic.enable', BOOLEAN, true],
    ['group.consumer.heartbeat.interval.ms', INT, consumerTiming.heartbeatIntervalMs],
    ['group.consumer.max.heartbeat.interval.ms', INT, intervalMs.max],
    ['group.consumer.max.session.timeout.ms', INT, timeoutMs.max],
    ['group.consumer.min.heartbeat.interval.ms', INT, intervalMs.min],
    ['group.consumer.min.session.timeout.ms', INT, timeoutMs.min],
    ['group.consumer.session.timeout.ms', INT, consumerTiming.sessionTimeoutMs],
    ['group.initial.rebalance.delay.ms', INT, settings.initialRebalanceDelayMs ?? 0],
    ['group.max.session.timeout.ms', INT, KAFKA_SESSION_MS_MAX],
    ['group.min.session.timeout.ms', INT, KAFKA_SESSION_MS_MIN],
    ['inter.broker.protocol.version', STRING, PROTOCOL_VERSION],
    ['listener.security.protocol.map', STRING, name && `${name}:${protocol}`],
    ['listeners', LIST, listener(settings)],
    ['max.connections', INT, settings.connectionsMax],
    ['node.id', INT, self?.nodeId],
    ['num.partitions', INT, defaults.partitions],
    ['offsets.retention.minutes', INT, Math.floor(offsetsRetentionMs / 60_000)],
    ['producer.id.expiration.ms', INT, defaults.producerIdExpiryMs],
    ['socket.request.max.bytes', INT, settings.requestBytesMax],
    ['transaction.max.timeout.ms', INT, transactions.timeoutMsMax],
    ['transactional.id.expiration.ms', INT, transactions.idExpiryMs],
  ]
  return [...rows.flatMap(describeRow), ...describeDefaults(defaults)]
}

function describeRow([name, configType, typed]: Row): DescribedConfig[] {
  if (typed === undefined || typed === null) return []
  // Clients parse the value as its type.
  const value = String(configType === INT && Number(typed) > INT_MAX ? INT_MAX : typed)
  const source = CONFIG_SOURCE.STATIC_BROKER
  const synonyms = [{ name, value, source }]
  return [{ name, value, configSource: source, configType, synonyms, documentation: null }]
}
