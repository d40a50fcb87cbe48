// Configuration keys for cluster membership and metadata.

export const CLUSTER_KEYS = {
  join_seed_nodes: {
    kind: 'list',
    default: '',
    section: 'Cluster',
    what: 'Cluster addresses (host:port) of brokers to join through. Give all brokers the same list, including their own addresses: they form a cluster once all are reachable and empty. With no address but its own, a broker founds a cluster alone.',
  },
  cluster_key: {
    kind: 'text',
    default: '',
    derived: 'none',
    secret: true,
    section: 'Cluster',
    what: 'A secret of 16 characters or more, the same on all brokers: what they say to one another is then encrypted, and only those that have it are let in. None: it goes in the clear. Better in a file, see cluster_key_file: other users of a machine can see command lines.',
  },
  cluster_key_file: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Cluster',
    what: 'A file that holds the cluster key, in a line of its own. With several lines, each of them a key, the first encrypts and all are understood, so that a key can be changed while the cluster runs: docs/operate/cluster-key.md.',
  },
  vnodes_per_node: {
    kind: 'integer',
    default: '256',
    least: 1,
    most: 4096,
    section: 'Cluster',
    what: 'Tokens of each broker on the consistent-hash ring that says which brokers keep which metadata. The same on all brokers.',
    raising: 'spreads shards more evenly; the ring takes more memory and is slower to rebuild',
    lowering: 'makes the ring smaller and the spread less even',
  },
  rack_label: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Cluster',
    what: 'Brokers with the same label stand in one rack and fail together; what is kept more than once is kept in different ones, as far as there are any.',
  },
  metadata_replication_factor: {
    kind: 'integer',
    default: '3',
    least: 1,
    most: 7,
    section: 'Cluster',
    what: 'Brokers that keep each part of the metadata, when there are so many. The same on all brokers.',
    raising: 'survives the loss of more brokers; each change waits for more of them',
    lowering: 'makes changes of metadata cheaper; fewer brokers may be lost',
  },
  metadata_shards: {
    kind: 'integer',
    default: '256',
    least: 1,
    most: 4096,
    section: 'Cluster',
    what: 'Parts that the metadata is divided into, each kept by a few brokers. A power of two. It counts when a cluster is founded and never changes.',
    raising:
      'lets more brokers share the work on metadata; each part takes memory and a little processor',
    lowering: 'makes brokers lighter; metadata spreads over fewer of them',
  },
} as const
