// A scripted HTTP server on loopback, and an S3 store that uses it.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { TestContext } from 'node:test'
import { type ObjectStoreOptions, openObjectStore } from '../../../../src/io/object-store/open.ts'
import type { ObjectStore } from '../../../../src/ports/object-store.ts'

process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
export const ONE = Uint8Array.of(1)
export const KEYS = { accessKeyId: 'HiddenId', secretAccessKey: 'HiddenSecret' }

export type Answer = (response: ServerResponse) => unknown

interface Mock {
  readonly server: Server
  readonly endpoint: string
  readonly store: ObjectStore
  /** Since the latest `answer`. */
  readonly requests: IncomingMessage[]
  /** One for each request from now on. The last one repeats. */
  readonly answer: (...answers: Answer[]) => void
}

export async function mock(t: TestContext, options: ObjectStoreOptions = {}): Promise<Mock> {
  let answers: Answer[] = []
  const requests: IncomingMessage[] = []
  const server = createServer((request, response) => {
    const answer = answers[requests.push(request) - 1] ?? answers.at(-1)
    request.resume().on('end', () => void answer?.(response))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const store = await openObjectStore('s3://bucket/p', {
    endpoint,
    ...KEYS,
    timeoutMs: 60_000,
    ...options,
  })
  t.after(() => {
    store.close()
    server.close().closeAllConnections()
  })
  const answer = (...next: Answer[]): void => {
    answers = next
    requests.length = 0
  }
  return { server, endpoint, store, requests, answer }
}

export function body(
  text: string,
  status: number = 200,
  headers: Record<string, string> = {},
): Answer {
  return (r) => r.writeHead(status, { 'content-length': text.length, ...headers }).end(text)
}

/** Like Amazon's, the message quotes the request. */
export function error(status: number, code: string, headers: Record<string, string> = {}): Answer {
  const message = `${KEYS.accessKeyId} ${KEYS.secretAccessKey}`
  return body(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`, status, headers)
}

export function page(keys: readonly string[], token?: string): Answer {
  const time = '<LastModified>2026-01-01T00:00:00Z</LastModified>'
  const contents = keys.map(
    (key) => `<Contents><Key>p/${key}</Key><Size>1</Size>${time}</Contents>`,
  )
  const next = token === undefined ? '' : `<NextContinuationToken>${token}</NextContinuationToken>`
  const truncated = `<IsTruncated>${token !== undefined}</IsTruncated>`
  return body(`<ListBucketResult>${truncated}${next}${contents.join('')}</ListBucketResult>`)
}
