import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { clientStreams } from '../../../src/app/client-tls.ts'
import { WalrusClient } from '../../../src/app/walrus-client.ts'
import type { GrantSpec } from '../../../src/client/access-api.ts'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import type { WalrusRequest } from '../../../src/wire/walrus/request.ts'
import { login, PASSWORD, REQUIRED, secured, topicGrant } from '../../auth/support.ts'
import { inTempDir } from '../../ports/support.ts'
import { issue, writeCertificate } from '../../support/certificates.ts'

/** A command without a row does not compile. */
const GRANTS: Readonly<Record<WalrusRequest['command'], GrantSpec[]>> = {
  REGISTER: [topicGrant('create', 't')],
  PUT: [topicGrant('produce', 't')],
  GET: [
    topicGrant('consume', 't'),
    { operation: 'consume', resource: 'group', name: 'walrus.t', prefix: false },
  ],
  STATE: [topicGrant('describe', 't')],
  METRICS: [],
}

test('every command needs walrus_user and its grants', () =>
  secured(1, async (cluster) => {
    const restart = (user: string): Promise<void> =>
      cluster.start(0, REQUIRED, {
        walrus: { host: '', port: 9091, user, initialTopic: '', maxSegmentEntries: 100 },
      })
    const connect = (): Promise<WalrusClient> =>
      WalrusClient.connect(cluster.ports().streams, cluster.broker().walrus ?? assert.fail())
    for (const [user, error] of [
      ['', /^ERR .*set walrus_user/],
      ['app', /^ERR .*'app', which does not exist/],
    ] as const) {
      await restart(user)
      for (const command of Object.keys(GRANTS))
        assert.match(await (await connect()).request(`${command} t x`), error)
    }
    const { access } = cluster
    await access.createUser('app', PASSWORD)
    const client = await connect()
    const denied = /^ERR .*'app'/
    for (const [command, grants] of Object.entries(GRANTS)) {
      const request = (): Promise<string> => client.request(`${command} t x`)
      for (const grant of grants) {
        assert.match(await request(), denied)
        await access.grant('app', [grant])
      }
      assert.match(await request(), /^(OK|\{)/)
      if (grants.length === 0) continue
      await access.revoke('app', grants)
      assert.match(await request(), denied)
    }
    await access.grant('app', [topicGrant('produce', '*')])
    assert.equal(await client.request('PUT t x'), 'OK')
    await cluster.admin.admin().alterTopic('t', { tier: 'critical' })
    assert.match(await client.request('PUT t x'), denied)
    await access.deleteUser('app')
    await cluster.pause(2000)
    assert.ok(client.isClosed)
  }))

test('a client certificate decides the user, without falling back to walrus_user', (t) =>
  inTempDir(async (dir) => {
    const issuer = await issue({ name: 'test CA' })
    writeFileSync(join(dir, 'ca'), issuer.cert)
    writeFileSync(join(dir, 'password'), PASSWORD)
    const options = { tls: { ca: issuer.cert }, credentials: login('admin') }
    const cluster = await startCluster({
      brokers: 1,
      client: options,
      config: {
        ...writeCertificate(dir, await issue({ name: 'broker', issuer, hosts: ['127.0.0.1'] })),
        tls_ca_file: join(dir, 'ca'),
        tls_client_auth: 'optional',
        auth: 'required',
        admin_password_file: join(dir, 'password'),
        walrus_port: 0,
        walrus_user: 'admin',
      },
    })
    t.after(() => cluster.stop())
    const sdk = new EastGuard({ ...options, seeds: cluster.seeds })
    try {
      await sdk.access().createUser('app', PASSWORD)
    } finally {
      await sdk.close()
    }
    const send = async (command: string, name?: string): Promise<string> => {
      const own = name === undefined ? undefined : await issue({ name, issuer })
      const streams = clientStreams({ ...options.tls, cert: own?.cert, key: own?.key })
      const { host, ports } = cluster.broker(0)
      const client = await WalrusClient.connect(streams, {
        host,
        port: ports['walrus_port'] ?? assert.fail(),
      })
      return await client.request(command).finally(() => client.close())
    }
    assert.equal(await send('REGISTER t'), 'OK')
    assert.match(await send('METRICS', 'app'), /^\{/)
    assert.match(await send('PUT t x', 'app'), /^ERR .*'app'/)
    assert.match(await send('METRICS', 'other'), /^ERR .*'other', which does not exist/)
  }))
