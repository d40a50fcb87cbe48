// The S3 store against a server on loopback whose certificate comes from a private authority.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { asBrokerError } from '../../../../src/broker/object-storage/store/store-connection.ts'
import { openObjectStore } from '../../../../src/io/object-store/open.ts'
import { issue } from '../../../support/certificates.ts'

process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
const authority = await issue({ name: 'private' })

async function readFrom(t: TestContext, host: string, ca: string | undefined): Promise<string> {
  const certificate = await issue({ name: 's3', issuer: authority, hosts: [host] })
  const server = createServer(certificate, (_, response) => response.end('stored'))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}`
  const keys = { accessKeyId: 'HiddenId', secretAccessKey: 'HiddenSecret' }
  const store = await openObjectStore('s3://bucket/p', { endpoint, ca, ...keys })
  t.after(() => {
    store.close()
    server.close().closeAllConnections()
  })
  return await store.get('key').then(
    (bytes) => Buffer.from(bytes).toString(),
    (error: unknown) => Promise.reject(asBrokerError(error)),
  )
}

test('a server with a private authority is trusted once that authority is given', async (t) => {
  assert.equal(await readFrom(t, '127.0.0.1', authority.cert), 'stored')
})

test('a refused certificate is named as the cause, and is not retried', async (t) => {
  const refusal = { retriable: false, hint: /^(?!.*credentials).*object_store_ca_file/ }
  for (const ca of [undefined, (await issue({ name: 'other' })).cert]) {
    const message = /server's certificate is not signed by a trusted/
    await assert.rejects(readFrom(t, '127.0.0.1', ca), { ...refusal, message })
  }
  const message = /server's certificate is for another host/
  await assert.rejects(readFrom(t, 'localhost', authority.cert), { ...refusal, message })
})
