import { randomUUID } from 'node:crypto'
import { after, before, describe } from 'node:test'
import { openObjectStore } from '../../../src/io/object-store/open.ts'
import { objectStoreSuite } from '../../unit/ports/object-store.suite.ts'
import { type SeaweedFs, startSeaweedFs } from './seaweedfs.ts'

export function testObjectStore(): void {
  describe('object-store', () => {
    let server: SeaweedFs
    before(async () => {
      server = await startSeaweedFs()
    })
    after(() => server?.stop())
    objectStoreSuite('SeaweedFS', async (body) => {
      const store = await openObjectStore(`s3://${server.bucket}/${randomUUID()}`, server)
      await body(store).finally(() => store.close())
    })
  })
}
