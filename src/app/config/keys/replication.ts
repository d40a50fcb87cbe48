// Configuration keys for replication and leases.

export const REPLICATION_KEYS = {
  replica_ack_timeout_ms: {
    kind: 'duration',
    default: '750',
    least: 10,
    most: 600_000,
    section: 'Replication',
    what: 'A replica that has records to acknowledge and does not for so long is taken out: the segment is sealed and goes on elsewhere. A leader whose disk is stuck for so long is replaced likewise. Less than lease_ttl_ms.',
    raising: 'tolerates slower disks and networks; writers wait longer when a broker fails',
    lowering:
      'writers wait less when a broker fails; a disk that is slow for a moment costs a replica',
  },
  lease_sync_ms: {
    kind: 'duration',
    default: '100',
    least: 5,
    most: 60_000,
    section: 'Replication',
    what: 'How often a broker has the leases of what it leads renewed. Less than a quarter of lease_ttl_ms.',
    raising: 'costs less; fewer lost packets in a row stop writing',
    lowering: 'rides out more lost packets; costs a little processor and network all the time',
  },
  lease_ttl_ms: {
    kind: 'duration',
    default: '2000',
    least: 50,
    most: 600_000,
    section: 'Replication',
    what: 'How long a broker may lead on without a renewal of its lease. Another takes over from one that is out of reach after a tenth more. The same on all brokers.',
    raising: 'rides out longer interruptions; what a lost broker led is not writable for longer',
    lowering:
      'what a lost broker led is writable again sooner; short interruptions and pauses stop writing',
  },
  fence_wait_ms: {
    kind: 'duration',
    default: '500',
    least: 0,
    most: 600_000,
    section: 'Replication',
    what: 'When a leader is lost, how long the replicas that live may take to say how far they have come, after the first of them has.',
    raising: 'leaves less to be copied afterwards; a slow replica delays the takeover for longer',
    lowering: 'takes over sooner; a replica that answers late has to be repaired',
  },
  hw_stale_ms: {
    kind: 'duration',
    default: '2s',
    least: 10,
    most: 600_000,
    section: 'Replication',
    what: 'A replica that has heard nothing of its leader for so long sends readers elsewhere.',
    raising:
      'keeps readers where they are in short interruptions; they may lag for longer unnoticed',
    lowering:
      'moves readers away from a replica that lags sooner; short interruptions move them too',
  },
  repair_delay_ms: {
    kind: 'duration',
    default: '60s',
    least: 0,
    most: 2_592_000_000,
    section: 'Replication',
    what: 'A broker that is gone for longer is replaced in what it held: others copy it. A broker that comes back sooner only catches up.',
    raising: 'copies less when brokers restart; there are fewer copies for longer when one is lost',
    lowering: 'restores the number of copies sooner; a restart may cause needless copying',
  },
} as const
