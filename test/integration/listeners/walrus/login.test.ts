import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { clientStreams } from '../../../../src/app/client-tls.ts'
import { WalrusClient } from '../../../../src/app/walrus-client.ts'
import { EastGuard } from '../../../../src/index.ts'
import { startCluster } from '../../../../src/testing.ts'
import { login, PASSWORD } from '../../../support/access.ts'
import { issue, writeCertificate } from '../../../support/certificates.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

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
    const { host, ports } = cluster.broker(0)
    const address = { host, port: ports['walrus_port'] ?? assert.fail() }
    const send = async (command: string, name?: string): Promise<string> => {
      const own = name === undefined ? undefined : await issue({ name, issuer })
      const streams = clientStreams({ ...options.tls, cert: own?.cert, key: own?.key })
      const client = await WalrusClient.connect(streams, address)
      return await client.request(command).finally(() => client.close())
    }
    assert.equal(await send('REGISTER t'), 'OK')
    assert.match(await send('METRICS', 'app'), /^\{/)
    assert.match(await send('PUT t x', 'app'), /^ERR .*'app'/)
    assert.match(await send('METRICS', 'other'), /^ERR .*'other', which does not exist/)

    const { cert, key } = await issue({ name: 'app' })
    for (const [tls, command, cause] of [
      [undefined, 'METRICS', /requires TLS/],
      // The length 22 is also the first byte of a TLS handshake.
      [undefined, 'METRICS'.padEnd(22), /TLS/],
      [{ ...options.tls, cert, key }, 'METRICS', /client certificate/],
    ] as const) {
      const connecting = WalrusClient.connect(clientStreams(tls), address)
      await assert.rejects(
        connecting.then((client) => client.request(command)),
        cause,
      )
    }
  }))
