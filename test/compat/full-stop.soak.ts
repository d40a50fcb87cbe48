// The way through the previous release, for an old cluster with a broker that is gone for good.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCommit, PREVIOUS_RELEASE } from './checkout.ts'
import { releases, unpack } from './fixtures.ts'
import { FULL_STOP, untilWaitingForOne, verifyFullStop } from './full-stop.ts'
import { ThreeProcesses } from './three-processes.ts'

for (const release of releases(FULL_STOP)) {
  test(`${PREVIOUS_RELEASE.version} removes the lost broker of ${release} that this build has waited for`, async () => {
    const previous = buildCommit(PREVIOUS_RELEASE.commit)
    await using brokers = await ThreeProcesses.in(unpack(release, FULL_STOP))
    await untilWaitingForOne(await brokers.start('.', [1, 2]))
    await brokers.kill()

    await brokers.start(previous, [1, 2])
    {
      await using client = await brokers.connect(previous)
      const { brokers: all } = await client.admin().describeCluster()
      const lost = all.find(({ displayName }) => !/^broker-[12]$/.test(displayName))
      await client.admin().setBrokerRole((lost ?? assert.fail()).nodeId, 'removed')
    }
    await brokers.kill()

    await brokers.start('.', [1, 2])
    await using client = await brokers.connect('.')
    await verifyFullStop(client, release)
  })
}
