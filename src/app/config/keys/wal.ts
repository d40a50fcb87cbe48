// Configuration keys for the write-ahead log.

export const WAL_KEYS = {
  wal_dir: {
    kind: 'text',
    default: '',
    derived: 'none: the log is in data_dir',
    section: 'Write-ahead log',
    what: 'An existing directory for the write-ahead log, usually on a device of its own. The broker moves the log at its next start when this changes. It holds acknowledged records, so it must be as durable as data_dir.',
  },
  wal_file_bytes: {
    kind: 'size',
    default: '64MiB',
    least: 1_048_576,
    most: 1_073_741_824,
    section: 'Write-ahead log',
    what: 'The size of each write-ahead log file. Files are preallocated and recycled.',
    raising: 'changes files less often; each takes longer to prepare and holds more disk',
    lowering: 'holds less disk; files change more often under load',
  },
  wal_files_max: {
    kind: 'integer',
    default: '16',
    least: 3,
    most: 10_000,
    section: 'Write-ahead log',
    what: 'Maximum write-ahead log files in use. At the limit, writes wait until flushing frees the oldest file.',
    raising: 'lets bursts run longer before flushing; takes more disk and a restart replays more',
    lowering: 'shortens a restart; bursts meet back-pressure sooner',
  },
} as const
