import assert from 'node:assert/strict'
import { test } from 'node:test'
import { showGrant } from '../../../src/model/access/grants.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { addUser, clientOf, login, outcomeOf, PASSWORD, topicGrant } from '../../support/access.ts'
import { apply, assertSettled, exported, type Options } from '../../support/cli/apply.ts'
import { assertEnded, runCli } from '../../support/cli/simulated.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const SECRET = 'first secret'

function as(user: string, secret: string = SECRET): Options {
  return { client: { credentials: login(user) }, env: { APP_PASSWORD: secret } }
}

const ADMIN = as('admin')
const APP = `users:
  app:
    password: { env: APP_PASSWORD }
    quota: { produce: 1500000, connections: 1 }
    grants:
      - { allow: [produce, consume], topic: orders-* }
`

async function grantsOf(c: Cluster, user: string): Promise<string[] | undefined> {
  return (await c.access.listUsers())
    .find(({ name }) => name === user)
    ?.grants.map(showGrant)
    .sort()
}

function logIn(c: Cluster, user: string, password: string): Promise<string> {
  return outcomeOf(clientOf(c, { user, password }).access().whoami())
}

test('a password is set only if it differs, also at the connection limit or locked, and is never shown', () =>
  simulate(secured(1), async (c) => {
    const runs = [await apply(c, APP, '--dry-run --json', ADMIN), await apply(c, APP, '', ADMIN)]
    assertEnded(
      runs[1] ?? assert.fail(),
      0,
      /create user app\n {2}set the password\n {2}produce quota: default -> 1500 kB\/s/,
    )
    assert.equal(await logIn(c, 'app', SECRET), 'ok')
    await assertSettled(c, APP, '', ADMIN)
    await c.access.lockUser('app')
    await assertSettled(c, APP, '', ADMIN)
    const rotated = await apply(c, `${APP}    locked: false`, '', as('admin', 'second secret'))
    assert.equal(rotated.out, 'change user app\n  set the password\n  unlock\napplied 1 change\n')
    assert.equal(await logIn(c, 'app', SECRET), 'AUTHENTICATION_FAILED')
    assert.equal(await logIn(c, 'app', 'second secret'), 'ok')
    await assertSettled(c, APP.replace('password', 'initial_password'), '', ADMIN)
    assert.doesNotMatch(JSON.stringify(runs) + (await exported(c, '', ADMIN)), / secret/)
  }))

test('changing 120 passwords throttles no other login from that address', () =>
  simulate(secured(1), async (c) => {
    const file = `users:\n${Array.from({ length: 120 }, (_, i) => `  u${i}: { password: { env: APP_PASSWORD } }`).join('\n')}`
    assertEnded(await apply(c, file, '', ADMIN), 0, /applied 120/)
    const rotating = as('admin', 'second secret')
    assertEnded(await apply(c, file, '--dry-run', rotating), 0, /120 changes/)
    assertEnded(await apply(c, file, '', rotating), 0, /applied 120/)
    assert.equal(await logIn(c, 'u0', 'second secret'), 'ok')
    await assertSettled(c, file, '', rotating)
  }))

test("two teams prune their own files, and keep each other's users and grants", () =>
  simulate(secured(1), async (c) => {
    const team = (own: string, other: string): string => `owns: ${own}-*
topics: { ${own}-events: { partitions: 1 } }
users:
  ${own}-app: { password: { env: APP_PASSWORD }, grants: { allow: produce, topic: ${own}-events } }
  ${other}-app: { grants: { allow: consume, topic: ${own}-events } }`
    const files = [team('a', 'b'), team('b', 'a')]
    for (const file of files) assertEnded(await apply(c, file, '--prune', ADMIN), 0, /applied 3/)
    for (const file of files) await assertSettled(c, file, '--prune', ADMIN)
    await assertSettled(c, await exported(c, '--owns a-*', ADMIN), '--prune', ADMIN)
    assert.equal(await logIn(c, 'b-app', SECRET), 'ok')

    await c.access.createUser('a-old')
    const narrowed = team('a', 'b').replace(/\n.*$/, '')
    assertEnded(
      await apply(c, narrowed, '', ADMIN),
      0,
      /kept without --prune: user a-old, b-app's grant consume/,
    )
    assertEnded(await apply(c, narrowed, '--prune', ADMIN), 2, /add --yes/)
    assertEnded(await apply(c, narrowed, '--prune --yes', ADMIN), 0, /applied 2/)
    assert.deepEqual(await grantsOf(c, 'b-app'), ["produce on topic 'b-events'"])
    assert.deepEqual(await grantsOf(c, 'a-app'), [
      "consume on topic 'b-events'",
      "produce on topic 'a-events'",
    ])
    assert.equal(await grantsOf(c, 'a-old'), undefined)
  }))

test('the caller cannot delete, lock or demote itself, and confirms its new password', () =>
  simulate(secured(1), async (c) => {
    await addUser(c, 'ci', { operation: 'admin', resource: 'cluster' })
    for (const [users, refusal] of [
      ['{}', /would delete 'ci'/],
      ['{ ci: }', /would take admin from 'ci'/],
      ['{ ci: { locked: true, grants: { allow: admin } } }', /would lock 'ci'/],
    ] as const)
      assertEnded(
        await apply(c, `owns: ci\nusers: ${users}`, '--prune --yes', as('ci')),
        1,
        refusal,
      )
    const file = `topics: { t: }
users: { ci: { password: { env: APP_PASSWORD }, grants: { allow: create, topic: t } } }`
    assertEnded(await apply(c, file, '', as('ci')), 2, /your present password stops working/)
    assert.equal(await logIn(c, 'ci', PASSWORD), 'ok')
    assertEnded(await apply(c, file, '--yes', as('ci')), 0, /applied 2/)
    assert.equal(await logIn(c, 'ci', SECRET), 'ok')
  }))

test('a user with limited grants applies and exports its topics, and learns of a missing grant first', () =>
  simulate(secured(1), async (c) => {
    await addUser(c, 'team', topicGrant('create', 'a-*'), topicGrant('reshape', 'a-*'))
    await c.admin.createTopic('hidden')
    const team = as('team')
    const refused = await apply(c, `topics:\n  a-1:\n  hidden:\n${APP}`, '', team)
    assertEnded(
      refused,
      1,
      /NOT_AUTHORIZED: .*:3: .*no grant for create on topic 'hidden'\n.*:5: .*needs the admin grant/,
    )
    assert.deepEqual(await c.admin.listTopics(), ['hidden'])
    assertEnded(await apply(c, 'topics: { a-1: { tier: critical } }', '', team), 0, /applied 1/)
    assertEnded(await apply(c, 'topics: { a-1: { tier: low } }', '', team), 1, /must be named/)
    assertEnded(await runCli(c, 'export', team), 1, /needs the admin grant.*--topics-only/s)
    const out = await exported(c, '--topics-only', team)
    assert.doesNotMatch(out, /hidden/)
    await assertSettled(c, out, '', team)
  }))

test('an export gives an empty cluster the same users, roles, grants, quotas and locks', async () => {
  const usersOf = async (c: Cluster): Promise<unknown> =>
    (await c.access.listUsers()).map(({ grants, ...user }) => ({
      ...user,
      grants: new Set(grants),
    }))
  let [file, users]: [string, unknown] = ['', undefined]
  await simulate(secured(1), async (c) => {
    await addUser(c, 'a.b', { operation: 'consume', resource: 'group', name: 'star*' })
    await addUser(c, 'a-b', {
      operation: 'produce',
      resource: 'transactional-id',
      name: 'x: #\\',
      prefix: true,
    })
    await c.access.setQuota('a.b', {
      produceBytesPerSecond: 1_234_567,
      connections: Number.MAX_SAFE_INTEGER,
    })
    await c.access.createUser('by certificate')
    await c.access.lockUser('by certificate')
    await c.access.createUser('oidc:ann@example.com')
    await c.access.createUser('role:empty')
    await c.access.grant('role:ops', [topicGrant('describe', '*')])
    file = await exported(c, '', ADMIN)
    users = await usersOf(c)
    await assertSettled(c, `owns: '*'\n${file}`, '--prune', ADMIN)
  })
  await simulate(secured(1), async (c) => {
    assertEnded(
      await apply(c, file, '', ADMIN),
      1,
      /PASSWORD_A_B is not set\n.*PASSWORD_A_B_2 is not set/,
    )
    const env = { PASSWORD_A_B: SECRET, PASSWORD_A_B_2: SECRET }
    assertEnded(await apply(c, file, '', { ...ADMIN, env }), 0, /applied 6/)
    assert.deepEqual(await usersOf(c), users)
  })
})
