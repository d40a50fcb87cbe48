// Configuration keys for the data directory, addresses and names.

export const IDENTITY_KEYS = {
  data_dir: {
    kind: 'text',
    default: './data',
    section: 'Identity and addresses',
    what: "The directory for the broker's identity, write-ahead log, metadata and topics. Only one process may use it at a time.",
  },
  host: {
    kind: 'text',
    default: '127.0.0.1',
    section: 'Identity and addresses',
    what: 'The address that all listeners bind. Other machines are served only once auth is set. The broker then warns unless auth is required and a cluster key is set.',
  },
  advertise_host: {
    kind: 'text',
    default: '',
    derived: 'host, or the name of the machine when host is a wildcard such as 0.0.0.0',
    section: 'Identity and addresses',
    what: 'The name or address by which clients and other brokers reach this one.',
  },
  node_number: {
    kind: 'integer',
    default: '0',
    least: 0,
    most: 1_000_000_000,
    section: 'Identity and addresses',
    what: 'The broker id that Kafka and Walrus clients see. It is fixed when the broker joins and is never reused. 0 takes the next free number, or N if display_name is broker-N and N is free.',
    raising: 'also raises the numbers that later brokers get automatically',
    lowering: 'may pick a number that is taken, and the broker then does not start',
  },
  display_name: {
    kind: 'text',
    default: '',
    derived: 'the name of the machine',
    section: 'Identity and addresses',
    what: "The broker's name in listings. It need not be unique: the node id identifies the broker.",
  },
  host_label: {
    kind: 'text',
    default: '',
    derived: 'the name of the machine',
    section: 'Identity and addresses',
    what: "The broker's physical host. Brokers with the same label are assumed to fail together, so replicas are spread across labels.",
  },
} as const
