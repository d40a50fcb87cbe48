// Configuration keys for running several brokers as one server.

export const CORE_KEYS = {
  cores: {
    kind: 'integer',
    default: '1',
    least: 1,
    most: 64,
    auto: true,
    section: 'Cores',
    what: 'The number of brokers that the server runs, each with its own event loop, write-ahead log and ports. auto takes one per CPU that the process may use, as far as each gets 512MiB of memory, and never fewer than the data directory has. See docs/reference/cores.md.',
    raising: 'uses more CPUs; takes more memory, ports and connections',
    lowering: 'is refused until the further cores are drained and removed',
  },
  core_port_step: {
    kind: 'integer',
    default: '10',
    least: 1,
    most: 10_000,
    section: 'Cores',
    what: 'Each core adds this to the ports and advertised ports of the one before it, including those of listeners. A port of 0 stays 0, and only the first core has http_port.',
    raising: 'leaves room for more ports between those of two cores',
    lowering: 'keeps the ports in a smaller range; they may clash',
  },
} as const
