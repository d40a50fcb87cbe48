// The configuration, eg-cli and client certificates against a real broker.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { authOptions } from '../../../src/app/config/auth.ts'
import { configOf, loadConfig } from '../../../src/app/config/load.ts'
import { mayHoldSecret, readCredentials } from '../../../src/cli/credentials.ts'
import { Clients, runCommand } from '../../../src/cli/shell/run.ts'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { login, PASSWORD } from '../../support/access.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'
import { outputTo } from '../../support/cli/rig.ts'
import { writtenText } from '../../support/cli/written-text.ts'
import { tempDir } from '../../support/temp-dir.ts'

const dir = tempDir('auth')
function file(name: string, text: string): string {
  writeFileSync(join(dir, name), text)
  return join(dir, name)
}
const passwordFile = file('password', `\uFEFF${PASSWORD}\r\n`)
const AUTH = { auth: 'required', admin_password_file: passwordFile }

test('the configuration refuses open peer ports and an unusable password file', () => {
  assert.throws(() => configOf({ ...AUTH, host: '0.0.0.0' }), /cluster_key_file/)
  configOf({ ...AUTH, host: '0.0.0.0', cluster_key: 'sixteen characters' })
  assert.throws(
    () => authOptions(configOf({ ...AUTH, admin_password_file: join(dir, 'none') })),
    /does not exist/,
  )
  assert.throws(
    () => authOptions(configOf({ ...AUTH, admin_password_file: file('empty', '\n') })),
    /8 to 1024/,
  )
  assert.equal(loadConfig({ env: { AUTH: 'of another program' } }).config.auth, 'off')
})

test('credentials come from flags before the environment, and stay out of the history', async () => {
  const env = { EASTGUARD_USER: 'a', EASTGUARD_PASSWORD: 'b' }
  assert.deepEqual(await readCredentials({}, env, false), { user: 'a', password: 'b' })
  assert.deepEqual(
    await readCredentials({ '--user': 'c', '--password-file': passwordFile }, env, false),
    login('c'),
  )
  await assert.rejects(readCredentials({ '--user': 'c' }, {}, false), /no password/)
  await assert.rejects(readCredentials({}, { ...env, EASTGUARD_TOKEN: 't' }, false), /both/)
  const lines = [
    'create-user a',
    'create-user a secret',
    'whoami --password=x',
    'revoke-token egt_00',
  ]
  assert.deepEqual(lines.map(mayHoldSecret), [false, true, true, true])
})

test('eg-cli manages users, grants and tokens', async (t) => {
  const broker = await startBroker({ config: AUTH })
  const connect = (): EastGuard =>
    new EastGuard({ seeds: [broker.address], credentials: login('admin') })
  const clients = new Clients(connect)
  t.after(() => clients.close().then(() => broker.stop()))
  const run = async (line: string, exitCode: number = 0): Promise<string> => {
    const stdout = new PassThrough()
    const out = outputTo(stdout, stdout)
    const session = { version: '', out, env: {}, seeds: undefined, connect, confirm: undefined }
    const stdin = Readable.from([Buffer.from(`${PASSWORD}\n`)])
    const code = await runCommand(session, clients, line.split(' '), { signal: t.signal, stdin })
    const text = writtenText(stdout)
    assert.equal(code, exitCode, text)
    return text
  }
  await run('create-user app')
  await run('create-topic pay-1 --config tier=critical')
  await run('grant app produce,consume --topic pay-*')
  assert.match(await run('can-i consume --topic pay-1 --as app'), /^yes: .*'pay-\*'/)
  assert.match(await run('can-i produce --topic pay-1 --as app', 1), /critical topic must be named/)
  assert.match(await run('revoke app consume --topic pay-1', 1), /nothing was revoked/)
  await run('revoke app consume --topic pay-*')
  assert.deepEqual(JSON.parse(await run('list-grants app --json')), {
    grants: [{ user: 'app', operation: 'produce', resource: 'topic', name: 'pay-', prefix: true }],
  })
  await run('set-quota app --produce 2MiB/s --consume unlimited --connections exempt')
  assert.match(await run('list-users'), /app .*MiB\/s\W+exempt\W+exempt/)
  assert.match(await run('grant app write --topic t', 2), /use describe, consume/)
  for (const line of ['create-user b --password=hunter22', 'create-user b hunter22'])
    assert.doesNotMatch(await run(line, 2), /hunter22/)

  const { id, token } = JSON.parse(await run('create-token app --ttl 1h --json')) as {
    id: string
    token: string
  }
  const program = fileURLToPath(new URL('../../../src/cli/eg-cli.js', import.meta.url))
  const env = { EASTGUARD_SEEDS: broker.address, EASTGUARD_TOKEN: token }
  assert.equal(
    (await promisify(execFile)(process.execPath, [program, 'whoami'], { env })).stdout,
    'app (token)\n',
  )
  assert.ok((await run('list-tokens')).includes(id))
  await run(`revoke-token ${id}`)
  assert.ok(!(await run('list-tokens')).includes(id))
  await run('delete-user app')
  await run('delete-user app', 1)
})

test('a client certificate logs in the user that it names', async (t) => {
  const issuer = await issue({ name: 'CA' })
  const files = writeCertificate(dir, await issue({ name: 'broker', issuer, hosts: ['127.0.0.1'] }))
  const broker = await startBroker({
    config: {
      ...AUTH,
      ...files,
      tls_ca_file: file('ca', issuer.cert),
      tls_client_auth: 'required',
    },
  })
  t.after(() => broker.stop())
  const { cert, key } = await issue({ name: 'billing', issuer })
  const options = { seeds: [broker.address], tls: { ca: issuer.cert, cert, key } }
  await using billing = new EastGuard(options)
  await using admin = new EastGuard({ ...options, credentials: login('admin') })
  await assert.rejects(billing.access().whoami(), /certificate names user 'billing'/)
  await admin.access().createUser('billing')
  assert.deepEqual(await billing.access().whoami(), {
    auth: 'required',
    user: 'billing',
    method: 'certificate',
  })
})
