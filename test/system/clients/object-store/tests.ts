import { randomUUID } from 'node:crypto'
import { after, before, describe, test } from 'node:test'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import { objectStoreSuite } from '../../../support/ports/object-store.suite.ts'
import { Harness } from '../harness.ts'
import { kcat } from '../install.ts'
import { backupAndRestore } from './backup.ts'
import { refusals } from './refusals.ts'
import { type SeaweedFs, startSeaweedFs } from './seaweedfs.ts'
import { tiering } from './tiering.ts'

/** The last one stops the server. */
const SCENARIOS = [
  ['groups resume without a gap on a cluster restored from a backup under load', backupAndRestore],
  ['a taken prefix and wrong credentials are refused, and no secret is shown', refusals],
  ['kcat outlasts an outage, and reads offloaded records by offset and by time', tiering],
] as const

export function testObjectStore(): void {
  describe('object-store', () => {
    let server: SeaweedFs
    before(async () => {
      kcat()
      server = await startSeaweedFs()
    })
    after(() => server?.stop())
    objectStoreSuite(
      'SeaweedFS',
      async (body) => {
        const store = await openObjectStore(`s3://${server.bucket}/${randomUUID()}`, server)
        await body(store).finally(() => store.close())
      },
      'tree',
    )
    for (const [title, scenario] of SCENARIOS)
      test(title, () => Harness.run((harness) => scenario(harness, server)))
  })
}
