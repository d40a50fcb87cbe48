// Configuration keys for the Walrus listener.

export const WALRUS_KEYS = {
  walrus_port: {
    kind: 'port',
    default: 'off',
    optional: true,
    section: 'Walrus',
    what: 'The port of the Walrus text protocol, usually 9091. 0 chooses a free one; off or -1 disables the listener.',
  },
  walrus_host: {
    kind: 'text',
    default: '',
    derived: 'host',
    section: 'Walrus',
    what: 'The address that the Walrus listener binds.',
  },
  walrus_user: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Walrus',
    what: "The user of Walrus connections without a client certificate. Anyone who can reach walrus_port has this user's grants. Ignored if auth is off.",
  },
  walrus_initial_topic: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Walrus',
    what: 'A topic that the Walrus listener registers at start-up.',
  },
  walrus_max_segment_entries: {
    kind: 'integer',
    default: '1000000',
    least: 1,
    most: 1_000_000_000_000,
    section: 'Walrus',
    what: 'The segment_records policy of topics created by REGISTER.',
    raising: 'makes fewer segments; leadership rotates less often',
    lowering: 'rotates leadership more often; each roll briefly pauses writes',
  },
} as const
