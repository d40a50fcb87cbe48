// Configuration keys for the Kafka listener.

export const KAFKA_KEYS = {
  kafka_port: {
    kind: 'port',
    default: 'off',
    optional: true,
    section: 'Kafka',
    what: 'The port of the Kafka protocol, usually 9092. Set it on every broker of the cluster. 0 chooses a free one; off or -1 disables the listener.',
  },
  advertise_kafka_host: {
    kind: 'text',
    default: '',
    derived: 'advertise_host',
    section: 'Kafka',
    what: 'The host advertised to Kafka clients for this broker.',
  },
  advertise_kafka_port: {
    kind: 'port',
    default: '0',
    section: 'Kafka',
    what: 'The port advertised to Kafka clients when kafka_port is reached through a port mapping. 0 advertises the port that the broker listens on.',
  },
  kafka_max_request_bytes: {
    kind: 'size',
    default: '72MiB',
    least: 65_536,
    most: 134_217_728,
    section: 'Kafka',
    what: 'Maximum size of a Kafka request. A larger request closes its connection.',
    raising: 'lets requests carry more batches; one client can hold more memory',
    lowering: 'bounds the memory of one client; large requests are refused',
  },
  kafka_auto_create_topics: {
    kind: 'choice',
    default: 'true',
    choices: ['true', 'false'],
    aliases: { on: 'true', off: 'false', yes: 'true', no: 'false' },
    section: 'Kafka',
    what: "Whether a Kafka client's first use of an unknown topic creates it with the topic defaults.",
  },
  kafka_initial_rebalance_delay_ms: {
    kind: 'duration',
    default: '3s',
    least: 0,
    most: 300_000,
    section: 'Kafka',
    what: 'How long an empty Kafka consumer group waits for more members before its first rebalance. Each new member restarts the wait. 0 suits tests.',
    raising: 'saves rebalances when many consumers start together; the first record arrives later',
    lowering: 'starts consumers sooner; more rebalances at start-up',
  },
} as const
