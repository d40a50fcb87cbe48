// Roles and locks beside a broker of 0.3.0, after its upgrade, and in a restored cluster.

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { type Credentials, EastGuard } from '../../src/index.ts'
import { outcomeOf, topicGrant } from '../support/access.ts'
import { ADMIN, Deployment } from '../support/deployment.ts'
import { type LocalBroker, LocalCluster, SMALL_WAL } from '../support/local-cluster.ts'
import { Issuer } from '../support/oidc-issuer.ts'
import { within } from '../support/time.ts'
import { Harness } from '../system/clients/harness.ts'
import { buildCommit, load, ROLLING_RELEASES, type Sdk } from './checkout.ts'

/** A group in the issuer's long tokens. */
const ROLE = `role:${'0'.repeat(36)}`
const READ = topicGrant('consume', 't')

test('roles and locks wait for the last broker of 0.3.0, and a restore keeps them', () =>
  Harness.run(async ({ cleanups }) => {
    const release = buildCommit(
      ROLLING_RELEASES.find(({ level }) => level === 3)?.commit ?? assert.fail(),
    )
    const issuer = await Issuer.start(['app', 'former'])
    cleanups.push(() => issuer.stop())
    const common = [
      SMALL_WAL,
      '--metadata-shards=1',
      `--oidc-issuer=${issuer.url}`,
      '--oidc-audience=eastguard',
    ]
    const deployment = new Deployment()
    const from = deployment.config.object_store_url
    const flags = [...common]
    const cluster = await LocalCluster.form({
      deployment,
      brokers: 3,
      flags,
      program: join(release, 'build/bin/eastguard.js'),
    })
    cleanups.push(() => cluster.close())
    const [a, b, third] = cluster.brokers as [LocalBroker, LocalBroker, LocalBroker]
    const connect = ({ address }: LocalBroker, credentials: Credentials = ADMIN.credentials) => {
      const client = new EastGuard({ ...ADMIN, seeds: [address], credentials })
      cleanups.push(() => client.close())
      return client
    }
    const mayRead = async (broker: LocalBroker, name: string): Promise<boolean> =>
      (
        await connect(broker, { token: await issuer.token(name, 'long') })
          .access()
          .check(READ)
      ).allowed
    const upgrade = async (broker: LocalBroker): Promise<void> => {
      await broker.end('SIGTERM')
      broker.program = undefined
      await cluster.start(broker)
      await broker.ready()
    }

    flags.push('--oidc-roles-claim=groups')
    await upgrade(a)
    await connect(a).access().createUser('oidc:former')
    for (const broker of [a, b]) {
      await assert.rejects(connect(broker).access().grant(ROLE, [READ]), {
        code: 'UNSUPPORTED_VERSION',
      })
      await assert.rejects(connect(broker).access().lockUser('oidc:former'), {
        code: 'UNSUPPORTED_VERSION',
      })
      assert.equal((await connect(broker).access().listUsers()).length, 2)
      assert.equal(await mayRead(broker, 'former'), false)
      await assert.rejects(mayRead(broker, 'app'), /does not exist/)
    }

    await upgrade(b)
    await upgrade(third)
    const admin = connect(a)
    await within(
      120_000,
      'the cluster reaches level 4',
      async () => (await outcomeOf(admin.access().grant(ROLE, [READ]))) === 'ok',
    )
    await admin.access().lockUser('oidc:former')
    const old = await load<Sdk>(release, 'build/src/index.js')
    await using oldClient = new old.EastGuard({ ...ADMIN, seeds: cluster.seeds })
    assert.equal((await oldClient.access().listUsers()).length, 3)
    await admin.admin().backup()

    const restored = await LocalCluster.form({
      deployment: new Deployment(),
      brokers: 1,
      flags: [...common, '--oidc-roles-claim=groups'],
    })
    cleanups.push(() => restored.close())
    const [c] = restored.brokers as [LocalBroker]
    await connect(c).admin().restore({ from })
    for (const broker of [a, b, c]) {
      assert.equal(await mayRead(broker, 'app'), true)
      await assert.rejects(mayRead(broker, 'former'), /is locked/)
    }
  }))
