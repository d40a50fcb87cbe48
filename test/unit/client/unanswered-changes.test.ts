import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type Change,
  changeOf,
  UnansweredChanges,
} from '../../../src/client/network/unanswered-changes.ts'
import { OPERATION } from '../../../src/wire/native/operations.ts'

const access = (kind: string, name: string = 'a'): Change =>
  changeOf(OPERATION.ALTER_ACCESS, { kind, user: 'u', grants: [{ name }] })
const role = (to: string): Change => changeOf(OPERATION.SET_BROKER_ROLE, { nodeId: 'n', role: to })
const config = (value: string, ...keys: string[]): Change =>
  changeOf(OPERATION.ALTER_CONFIG, { changes: keys.map((key) => ({ key, value })) })

/** Rejects if `later` has to wait, because its deadline is the present moment. */
function sendAfter(unanswered: Change, later: Change): Promise<void> {
  const unused = (): never => assert.fail('no time passes')
  const clock = { monotonic: () => 0, wall: unused, after: unused, nextTurn: unused }
  const changes = new UnansweredChanges(clock)
  changes.add(unanswered, 0, false)
  return changes.awaitTurn('a change', later, { atMs: 0, signal: undefined })
}

for (const [what, unanswered, later] of [
  ['creation of a user does not hold back a grant', access('createUser'), access('grant')],
  ['creation of a user does not hold back a token', access('createUser'), access('createToken')],
  ['grant does not hold back another grant', access('grant'), access('grant', 'b')],
  ['grant does not hold back a lock', access('grant'), access('lockUser')],
  ['revocation does not hold back another', access('revoke'), access('revoke', 'b')],
  ['drain does not hold back the removal', role('draining'), role('removed')],
  ['setting does not hold back another key', config('1', 'a'), config('2', 'b')],
] as const)
  test(`an unanswered ${what}`, () => assert.doesNotReject(sendAfter(unanswered, later)))

for (const [what, unanswered, later] of [
  ['creation of a user holds back its deletion', access('createUser'), access('deleteUser')],
  ['creation of a user holds back an unlock', access('createUser'), access('unlockUser')],
  ['deletion of a user holds back its creation', access('deleteUser'), access('createUser')],
  ['grant holds back a revocation', access('grant'), access('revoke')],
  ['grant holds back the deletion of its role', access('grant'), access('deleteUser')],
  ['revocation holds back a grant', access('revoke'), access('grant')],
  ['unlock holds back a lock', access('unlockUser'), access('lockUser')],
  ['drain holds back its cancellation', role('draining'), role('member')],
  ['setting holds back a change with the same key', config('1', 'a', 'b'), config('2', 'b', 'c')],
] as const)
  test(`an unanswered ${what}`, () =>
    assert.rejects(sendAfter(unanswered, later), { code: 'TIMEOUT' }))
