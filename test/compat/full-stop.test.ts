// Starts this build on the three brokers that each release before 0.5.0 left after a kill -9.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CAPABILITIES } from '../../src/broker/capabilities.ts'
import { OLDEST_SERVED_LEVEL } from '../../src/model/cluster/versions.ts'
import { releases, unpack } from './fixtures.ts'
import { FULL_STOP, untilWaitingForOne, verifyFullStop } from './full-stop.ts'
import { ThreeProcesses } from './three-processes.ts'

for (const release of releases(FULL_STOP)) {
  test(`three killed brokers of ${release} wait for the last one, and then have everything [long]`, async () => {
    await using brokers = await ThreeProcesses.in(unpack(release, FULL_STOP))
    await untilWaitingForOne(await brokers.start('.', [1, 2]))
    await brokers.start('.', [3])
    await using client = await brokers.connect('.')
    assert.equal((await client.admin().describeUpgrade()).featureLevel, CAPABILITIES.featureLevel)
    await verifyFullStop(client, release)
  })
}

test('brokers that hold the feature level go from 0.4.0 to the oldest level that they serve', async () => {
  const held = () => ['--upgrade-finalization=manual']
  await using brokers = await ThreeProcesses.in(unpack('0.4.0', FULL_STOP))
  await untilWaitingForOne(await brokers.start('.', [2, 3], held))
  await brokers.start('.', [1], held)
  await using client = await brokers.connect('.')
  const admin = client.admin()
  assert.equal((await admin.describeUpgrade()).featureLevel, OLDEST_SERVED_LEVEL)
  await verifyFullStop(client, '0.4.0')
  assert.equal((await admin.finalizeUpgrade()).featureLevel, CAPABILITIES.featureLevel)
})

test('a metadata recovery of a cluster of 0.4.0 is left to 0.5.0 [long]', async () => {
  await using brokers = await ThreeProcesses.in(unpack('0.4.0', FULL_STOP))
  const [survivor] = await brokers.start('.', [1], () => ['--metadata-recovery=on'])
  assert.notEqual(await survivor?.exited, 0)
  assert.match(
    survivor?.log() ?? '',
    /recover the metadata with release 0\.5\.0.*at feature level 4/,
  )
})
