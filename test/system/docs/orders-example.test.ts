import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runNode } from '../../support/run-node.ts'

test('examples/orders audits every order and settles each valid one once', async () => {
  const { failure, output } = await runNode(['examples/orders/main.mjs'], 120_000)
  assert.equal(failure, undefined, output)
  assert.deepEqual(output.match(/^(audit|settled) .*/gm), [
    'audit passed 29 orders',
    'audit rejected order 13',
    'settled account-1: 1000, account-2: 900, account-3: 1000',
    'settled account-1: 1000, account-2: 900, account-3: 1000',
  ])
})
