// The tests that `make test` leaves to `make test-long`, so that it ends within ten minutes. A long
// test's title ends in `[long]`, and it is not inside a `describe` or another test.

/** Files in which every test is long, or which share a long set-up. */
export const LONG_FILES: readonly string[] = [
  'system/app/deletion.test.ts',
  'system/app/process-limits.test.ts',
  'system/app/test-cluster.test.ts',
  'system/app/wal-dir.test.ts',
  'system/cli/backups.test.ts',
  'system/cli/end-to-end.test.ts',
  'system/cli/login.test.ts',
  'system/cli/recipes.test.ts',
  'system/cli/repair.test.ts',
  'system/cli/secrets.test.ts',
  'system/client/exit.test.ts',
  'system/clients/matrix/node-clients.test.ts',
  'system/clients/oidc.test.ts',
  'system/cluster/forced-end.test.ts',
  'system/cluster/graceful-shutdown.test.ts',
  'system/cluster/replication.test.ts',
  'system/cluster/slow-broker.test.ts',
  'system/docs/orders-example.test.ts',
  'system/docs/registry-recipe.test.ts',
  'system/docs/run-cluster.test.ts',
  'system/faults/full-disk.test.ts',
  'system/faults/io-errors.test.ts',
  'system/faults/outdated-data-dir.test.ts',
  'system/faults/read-only-disk.test.ts',
  'system/faults/slow-disk.test.ts',
  'system/package/package.test.ts',
  'system/torture/replicated/replica-comparison.test.ts',
]
