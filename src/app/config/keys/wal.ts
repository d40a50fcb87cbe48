// Configuration keys for the write-ahead log.

export const WAL_KEYS = {
  wal_file_bytes: {
    kind: 'size',
    default: '64MiB',
    least: 1_048_576,
    most: 1_073_741_824,
    section: 'Write-ahead log',
    what: 'The size of one file of the write-ahead log. Files are taken from the disk whole and used again.',
    raising: 'changes files less often; each takes longer to prepare and holds more disk',
    lowering: 'holds less disk; files change more often under load',
  },
  wal_files_max: {
    kind: 'integer',
    default: '16',
    least: 3,
    most: 10_000,
    section: 'Write-ahead log',
    what: 'With so many files in use, segments are flushed to free the oldest before more is written.',
    raising: 'lets bursts run longer before flushing; takes more disk and a restart replays more',
    lowering: 'shortens a restart; bursts meet back-pressure sooner',
  },
} as const
