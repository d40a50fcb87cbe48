// Configuration keys for the data directory, addresses and names.

export const IDENTITY_KEYS = {
  data_dir: {
    kind: 'text',
    default: './data',
    section: 'Identity and place',
    what: 'The directory that holds everything the broker keeps: its identity, the write-ahead log, metadata and topics. One process at a time may use it.',
  },
  host: {
    kind: 'text',
    default: '127.0.0.1',
    section: 'Identity and place',
    what: 'The address that all listeners bind. Anything but a loopback address lets other machines in; there is no authentication yet, so the broker warns.',
  },
  advertise_host: {
    kind: 'text',
    default: '',
    derived: 'host, or the name of the machine when host is a wildcard such as 0.0.0.0',
    section: 'Identity and place',
    what: 'The name or address by which clients and other brokers reach this one.',
  },
  display_name: {
    kind: 'text',
    default: '',
    derived: 'the name of the machine',
    section: 'Identity and place',
    what: 'What people see in listings. It identifies nothing: the node id in the data directory does.',
  },
  host_label: {
    kind: 'text',
    default: '',
    derived: 'the name of the machine',
    section: 'Identity and place',
    what: 'Brokers with the same label are taken to fail together, so what is kept more than once is kept on different ones.',
  },
} as const
