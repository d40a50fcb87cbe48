// The isolation levels of the SDK's reads.

export const ISOLATION_LEVELS = ['read-committed', 'read-uncommitted'] as const
