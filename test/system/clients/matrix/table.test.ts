import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ROWS } from './table.ts'

test('the table lists no harm on EastGuard that the row has not suffered on Kafka', () => {
  const worse = ROWS.flatMap(({ name, kafka, eastguard }) =>
    (['restart', 'kill'] as const).flatMap((fault) =>
      (eastguard?.[fault] ?? [])
        .filter((harm) => !kafka?.[fault]?.includes(harm))
        .map((harm) => `${name}, ${fault}: ${harm}`),
    ),
  )
  assert.deepEqual(worse, [])
})
