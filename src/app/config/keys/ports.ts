// Configuration keys for listener ports.

export const PORT_KEYS = {
  client_port: {
    kind: 'port',
    default: '2921',
    section: 'Ports',
    what: 'The port of the native protocol: the SDK and eg-cli connect here. 0 chooses a free one.',
  },
  cluster_port: {
    kind: 'port',
    default: '2922',
    section: 'Ports',
    what: 'The port on which brokers find one another and keep metadata (UDP and TCP). 0 chooses a free one.',
  },
  data_port: {
    kind: 'port',
    default: '2923',
    section: 'Ports',
    what: 'The port on which brokers send one another records (TCP). 0 chooses a free one.',
  },
  http_port: {
    kind: 'port',
    default: '2924',
    section: 'Ports',
    what: 'The port of /healthz, /readyz and /metrics. 0 chooses a free one.',
  },
} as const
