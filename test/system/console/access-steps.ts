// Logins, user management, and every page and action with and without its grant.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { groupGrant, topicGrant } from '../../support/access.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'
import { claimAll, waitingAt } from '../../support/groups/progress.ts'
import { inTempDir } from '../../support/virtual-time.ts'
import type { Operator } from './browser.ts'
import { HTML, produce } from './scene.ts'

const ADMIN = { user: 'admin', password: 'correct: hörse' }
const PASSWORD = 'the secret of dana'

export function accessSteps(t: TestContext, ui: Operator): Promise<void> {
  return inTempDir(async (dir) => {
    const ca = await issue({ name: 'authority' })
    const tls = writeCertificate(
      dir,
      await issue({ name: 'broker', issuer: ca, hosts: ['127.0.0.1'] }),
    )
    const file = join(dir, 'password')
    writeFileSync(file, ADMIN.password, { mode: 0o600 })
    await using broker = await startBroker({
      config: { ...tls, http_api: true, auth: 'required', admin_password_file: file },
    })
    await using root = new EastGuard({
      seeds: [broker.address],
      credentials: ADMIN,
      tls: { ca: ca.cert },
    })
    await ui.page.goto(`https://127.0.0.1:${broker.httpPort}/#/topics`)
    await userSteps(t, ui, root)
    await grantSteps(t, ui, root)
  })
}

async function logIn({ page }: Operator, user: string, password: string): Promise<void> {
  await page.getByLabel('User').fill(user)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}

async function userSteps(t: TestContext, ui: Operator, root: EastGuard): Promise<void> {
  const { page } = ui
  const urls: string[] = []
  page.on('request', (request) => urls.push(request.url(), page.url()))
  const dana = async () => (await root.access().listUsers()).find(({ name }) => name === 'dana')

  await t.test('a password logs in and is not stored', async () => {
    await logIn(ui, 'admin', 'wrong')
    await ui.see('The user name or password is wrong')
    assert.equal(await page.getByText('Your login has ended').count(), 0)
    await ui.screenshot('login')
    await logIn(ui, 'admin', ADMIN.password)
    await ui.see(/^No topics$/)
    assert.equal(await page.evaluate('sessionStorage.length + localStorage.length'), 0)
  })

  await t.test(
    'an administrator creates a user, and sets its password, quota and grants',
    async () => {
      await ui.follow('Users')
      await ui.review(
        'Create user',
        { name: 'dana', password: 'first secret', repeated: 'another' },
        'create-user',
      )
      await ui.see('The passwords differ')
      await page.getByLabel('Repeat it').fill('first secret')
      await ui.press('Review')
      await ui.confirm('Confirm', 'No grants')
      await ui.review('Set password', { password: PASSWORD, repeated: PASSWORD }, 'set-password')
      await ui.confirm('Set password', 'The password was set')
      await ui.review(
        'Edit quota',
        { produceBytesPerSecond: '2 MiB/s', connections: 'exempt' },
        'quota',
      )
      await ui.confirm('Confirm', '2 MiB/s')
      await ui.stat('Produce rate2 MiB/s')
      await ui.stat('Consume rateDefault')
      await ui.stat('Connectionsexempt')
      await ui.review('Add grant', { name: 'pay*', describe: true, produce: true }, 'grant')
      await ui.see("produce on topic 'pay*'")
      await ui.screenshot('grant-review')
      await ui.confirm('Confirm', 'The grant was added')
      await ui.press("Revoke produce on topic 'pay*'")
      await ui.see('away from dana')
      await ui.screenshot('revoke')
      await ui.confirm('Revoke grant', 'The grant was revoked')
      await ui.review('Add grant', { resource: 'transactional-id', name: 'tx*', produce: true })
      await ui.confirm('Confirm', 'The grant was added')
      await ui.press("Revoke produce on transactional-id 'tx*'")
      await ui.confirm('Revoke grant', 'The grant was revoked')
      assert.deepEqual((await dana())?.grants, [topicGrant('describe', 'pay*')])
    },
  )

  await t.test('a user is locked and unlocked', async () => {
    await ui.press('Lock user')
    await ui.confirm('Lock user', 'Locked dana')
    assert.equal((await dana())?.isLocked, true)
    await ui.press('Unlock user')
    await ui.confirm('Confirm', 'Unlocked dana')
    assert.equal((await dana())?.isLocked, undefined)
  })

  await t.test(
    'a token is shown once, logs in, and its revocation returns to the login page',
    async () => {
      await ui.review('Create token', { label: HTML, ttl: '12h' }, 'create-token')
      await ui.confirm('Confirm', 'It is not shown again')
      await ui.screenshot('token')
      const token = await ui.copied(page.getByRole('button', { name: 'Copy token' }))
      await ui.close()
      await ui.see(HTML)
      assert.ok(!(await page.content()).includes(token.slice(-64)))
      await ui.screenshot('user')
      await ui.follow('Users')
      await ui.row('dana set 1 1')
      await ui.screenshot('users')
      await ui.press('Log out admin')
      await ui.press('Use a token')
      await page.getByLabel('Access token').fill(token)
      await ui.press('Log in')
      await ui.see('Only administrators see the other users')
      await page.reload()
      await ui.follow('dana')
      for (const action of ['Create token', 'Set password'])
        await ui.isBlocked(action, /with your password/)
      await ui.press(`Revoke token ${token.split('_')[1]}`)
      await ui.see('Its connections are closed')
      await ui.screenshot('revoke-token')
      await ui.confirm('Revoke token', 'Log in to EastGuard')
      await ui.see(/Your login has ended.* The token is wrong, expired or revoked/)
      await ui.screenshot('login-ended')
      assert.deepEqual(
        urls.filter((url) => /secret|egt_/.test(url)),
        [],
      )
    },
  )
}

async function grantSteps(t: TestContext, ui: Operator, root: EastGuard): Promise<void> {
  const [admin, access] = [root.admin(), root.access()]
  const topic = 'payments'
  for (const name of [topic, 'hidden'])
    await admin.createTopic(name, { policy: { partitions: 4, cleanupPolicy: 'compact' } })
  await produce(root, topic, 4, 4)
  await admin.splitRange(topic, 0)
  for (const group of ['ledger', 'hidden']) await admin.resetOffsets(group, 'earliest', { topic })
  await access.grant('dana', [groupGrant('describe', 'ledger')])

  await t.test(
    'without its grant, a page leaves things out and an action names the grant',
    async () => {
      await logIn(ui, 'dana', PASSWORD)
      const actions = {
        [`topics/${topic}`]: { 'Publish record': 'produce', 'Delete topic': 'delete' },
        [`topics/${topic}/partitions`]: {
          'Add partitions': 'reshape',
          Compact: 'reshape',
          'Trim records': 'delete',
        },
        [`topics/${topic}/ranges`]: {
          'Split range 1': 'reshape',
          'Merge ranges 1 and 2': 'reshape',
        },
        [`topics/${topic}/policy`]: { 'Edit tier': 'reshape' },
        'groups/ledger': { 'Reset offsets': 'consume', 'Delete group': 'delete' },
        'brokers/1': { 'Drain broker': 'admin' },
        users: { 'Create user': 'admin' },
        'users/dana': {
          'Delete user': 'admin',
          'Edit quota': 'admin',
          'Add grant': 'admin',
          "Revoke describe on group 'ledger'": 'admin',
        },
      }
      for (const [path, grants] of Object.entries(actions)) {
        await ui.open(path)
        for (const [action, grant] of Object.entries<string>(grants))
          await ui.isBlocked(action, new RegExp(`has no grant for ${grant} on`))
      }
      for (const [path, row] of [
        ['topics', topic],
        ['groups', 'ledger'],
        [`topics/${topic}/groups`, 'ledger'],
        ['brokers/1', topic],
      ]) {
        await ui.open(path as string)
        await ui.row(row as string)
        assert.equal(await ui.page.getByText('hidden').count(), 0)
      }
      for (const path of ['topics/hidden', 'groups/hidden', 'users/admin']) {
        await ui.open(path)
        await ui.see(new RegExp(`no grant for (describe on ${path.slice(0, 5)}|admin)`))
      }
      await ui.open('topics')
      await ui.review('Create topic', { name: 'other' })
      await ui.see("has no grant for create on topic 'other'")
      await ui.close()
      await ui.follow(topic)
      await ui.see('You may not read these records')
      await ui.screenshot('no-grant')
    },
  )

  await t.test("a group's hidden topic is not named, and makes its lag unknown", async () => {
    await produce(root, 'hidden', 2)
    await using consumer = root.consumer({ group: 'audit', topic: 'hidden', from: 'earliest' })
    await consumer[Symbol.asyncIterator]().next()
    await access.grant('dana', [groupGrant('describe', 'audit')])
    await ui.open('groups/audit')
    await ui.see('the group reads topics that you may not describe')
    await ui.stat('Total lag–')
    await ui.page.getByRole('cell', { name: 'unknown' }).waitFor()
    assert.doesNotMatch(await ui.page.locator('main').innerText(), /hidden/)
    await ui.screenshot('hidden-topic')
  })

  await t.test("a waiting record's key is read and shown only with the consume grant", async () => {
    await admin.createTopic('payouts', { policy: { partitions: 1 } })
    await root.producer().send({ topic: 'payouts', key: 'merchant-7', value: 'v' })
    await (await claimAll(root, 'payouts', 'payer')).commit(0, waitingAt([0]))
    await access.grant('dana', [groupGrant('describe', 'payer')])
    let reads = 0
    ui.page.on('request', (request) => {
      if (request.url().includes('/payouts/records')) reads++
    })
    await ui.open('groups/payer')
    await ui.page.getByRole('cell', { name: 'hidden', exact: true }).waitFor()
    assert.deepEqual([reads, (await ui.page.content()).includes('merchant-7')], [0, false])
    await access.grant('dana', [topicGrant('consume', 'payouts')])
    await ui.open('topics')
    await ui.row(topic)
    await ui.open('groups/payer')
    await ui.see('merchant-7')
    assert.equal(reads, 1)
    await admin.deleteTopic('payouts')
  })

  await t.test(
    'a critical topic needs a grant that names it, with which every action works',
    async () => {
      const operations = ['produce', 'consume', 'reshape', 'delete'] as const
      await admin.alterTopic(topic, { tier: 'critical' })
      await access.grant(
        'dana',
        operations.map((operation) => topicGrant(operation, '*')),
      )
      await ui.open('topics')
      await ui.follow(topic)
      await ui.isBlocked('Delete topic', /a critical topic must be named/, 'blocked')
      await access.grant('dana', [
        ...operations.map((operation) => topicGrant(operation, topic)),
        ...(['consume', 'delete'] as const).map((operation) => groupGrant(operation, 'ledger')),
      ])
      await ui.open('groups/ledger')
      await ui.review('Reset offsets', { start: 'latest' })
      await ui.confirm('Reset offsets', 'The offsets were reset')
      await ui.press('Delete group')
      await ui.confirm('Delete group', 'Deleted ledger', 'ledger')
      await ui.open(`topics/${topic}`)
      await ui.see('4 shown')
      await ui.review('Publish record', { key: 'user-0', tombstone: true })
      await ui.confirm('Confirm', 'Stored in partition', topic)
      await ui.follow('Ranges')
      await ui.press('Merge ranges 1 and 2')
      await ui.confirm('Confirm', 'into range 3', topic)
      await ui.review('Split range 3', { at: '1' })
      await ui.confirm('Confirm', 'into ranges 4 and 5', topic)
      await ui.follow('Policy')
      await ui.review('Edit max_message_bytes', { value: '2MiB' })
      await ui.confirm('Confirm', 'is now 2 MiB', topic)
      await ui.follow('Partitions')
      await ui.press('Compact')
      await ui.confirm('Compact now', `Compacted ${topic}`, topic)
      await ui.review('Add partitions', { total: '5', moveKeys: true })
      await ui.confirm('Add partitions', 'has 5 partitions', topic)
      await ui.review('Trim records', { start: 'offset', at: '1', partition: '0' })
      await ui.confirm('Delete records', 'Deleted up to 1 record', topic)
      await ui.press('Delete topic')
      await ui.confirm('Delete topic', `Deleted ${topic}`, topic)
      assert.deepEqual(await admin.listTopics(), ['hidden'])
    },
  )

  await t.test('an administrator drains a broker and deletes a user', async () => {
    await ui.press('Log out dana')
    await logIn(ui, 'admin', ADMIN.password)
    await ui.open('brokers/1')
    await ui.press('Drain broker')
    await ui.confirm('Start draining', 'Broker 1 is draining')
    await ui.open('users/dana')
    await ui.press('Delete user')
    await ui.see('with its grants and tokens')
    await ui.screenshot('delete-user')
    await ui.confirm('Delete user', 'Deleted dana', 'dana')
    assert.deepEqual(
      (await access.listUsers()).map(({ name }) => name),
      ['admin'],
    )
  })
}
