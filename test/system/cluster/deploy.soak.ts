import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { checkManifest, Deployment } from '../deploy/deployment.ts'
import { compose, kubernetes, systemd } from '../deploy/manifests.ts'

test('the Compose file forms a cluster and passes its health check', () => checkManifest(compose()))

test('the StatefulSet forms a cluster and passes its probes', () => checkManifest(kubernetes()))

test('the systemd unit forms a cluster', () => checkManifest(systemd()))

test('the documented backup restores a systemd cluster at new addresses', async () => {
  const page = readFileSync('docs/reference/backups.md', 'utf8')
  const [backUp, restore] = [...page.matchAll(/```bash\n(.*?)```/gs)].map(([, script]) => script)
  const { command, brokers } = systemd()
  // Fewer shards shorten the three starts.
  await using cluster = new Deployment({ command: [...command, '--metadata-shards=4'], brokers })
  const whileStopped = async (script: string = assert.fail()): Promise<void> => {
    assert.deepEqual(await cluster.stop(), [0, 0, 0])
    for (const [index, env] of cluster.brokers.entries()) {
      const DATA = env['EASTGUARD_DATA_DIR'] ?? assert.fail()
      cluster.run(['sh', '-ec', script], { DATA, BACKUP: `${cluster.root}/${index}.tar.gz` })
    }
    await cluster.start()
  }
  await cluster.start()
  cluster.cli('create-topic t -p 1 -r 3')
  cluster.cli('publish t k first')
  cluster.cli('publish t k second')
  cluster.cli('reset-offsets g 1 --topic t --yes')
  await whileStopped(backUp)
  cluster.cli('delete-group g --yes')
  cluster.cli('delete-topic t --yes')
  await whileStopped(restore)
  cluster.cli('scrub')
  cluster.cli('publish t k third')
  assert.equal(cluster.cli('consume t --raw'), 'first\nsecond\nthird\n')
  assert.equal(cluster.cli('consume t --group g --raw'), 'second\nthird\n')
})
