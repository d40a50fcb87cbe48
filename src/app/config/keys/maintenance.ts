// Configuration keys for background work, shutdown and logging.

export const MAINTENANCE_KEYS = {
  retention_check_ms: {
    kind: 'duration',
    default: '30s',
    least: 100,
    most: 86_400_000,
    section: 'Upkeep',
    what: 'How often segments past their retention are looked for.',
    raising: 'costs less on brokers with many segments; disk is freed later',
    lowering: 'frees disk sooner; costs more on brokers with many segments',
  },
  producer_id_expiry_ms: {
    kind: 'duration',
    default: '7d',
    least: 1000,
    most: 31_536_000_000,
    section: 'Upkeep',
    what: 'An idempotent producer that has written nothing to a partition for so long is forgotten there.',
    raising:
      'recognises later retries; keeps the state of more producers, of 500,000 in a range at most',
    lowering: 'keeps less state; a producer idle for longer must begin a new epoch',
  },
  drain_timeout_ms: {
    kind: 'duration',
    default: '10s',
    least: 0,
    most: 3_600_000,
    section: 'Upkeep',
    what: 'On SIGTERM or SIGINT, how long requests in flight may take to finish before the broker stops.',
    raising: 'lets more work finish; a stop may take longer',
    lowering: 'stops sooner; clients may have to retry',
  },
  log_level: {
    kind: 'choice',
    default: 'info',
    choices: ['debug', 'info', 'warn', 'error'],
    aliases: { trace: 'debug', warning: 'warn', fatal: 'error', critical: 'error' },
    section: 'Upkeep',
    what: 'The least level of log lines that are written to standard error.',
  },
} as const
