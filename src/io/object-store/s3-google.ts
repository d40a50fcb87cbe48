// The conditional write of Google Cloud Storage, which ignores If-None-Match on a PUT.
//
// It refuses its own condition beside the x-amz headers that the SDK signs with. So the request is
// signed again, in Google's variant of the same algorithm.

import { createHash, createHmac } from 'node:crypto'

export interface HttpRequest {
  readonly method: string
  readonly path: string
  query: Record<string, unknown>
  headers: Record<string, string>
  body: unknown
}

const ALGORITHM = 'GOOG4-HMAC-SHA256'
const PAYLOAD = 'UNSIGNED-PAYLOAD'

export function isGoogle(responseHeaders: Readonly<Record<string, string>>): boolean {
  return 'x-guploader-uploadid' in responseHeaders
}

/** Takes a PUT that the SDK has signed. */
export function useGoogleCondition(
  request: HttpRequest,
  keys: { readonly accessKeyId: string; readonly secretAccessKey: string },
): void {
  const header = (name: string): string => request.headers[name] ?? ''
  const time = header('x-amz-date')
  // In the order of their names.
  const signed = {
    'content-md5': header('content-md5'),
    host: header('host'),
    'x-goog-content-sha256': PAYLOAD,
    'x-goog-date': time,
    'x-goog-if-generation-match': '0',
  }
  const names = Object.keys(signed).join(';')
  const lines = Object.entries(signed).map(([name, value]) => `${name}:${value}\n`)
  const canonical = [request.method, request.path, '', lines.join(''), names, PAYLOAD].join('\n')
  const scope = [time.slice(0, 8), 'auto', 'storage', 'goog4_request']
  const digest = createHash('sha256').update(canonical).digest('hex')
  let signature = Buffer.from(`GOOG4${keys.secretAccessKey}`)
  for (const text of [...scope, [ALGORITHM, time, scope.join('/'), digest].join('\n')])
    signature = createHmac('sha256', signature).update(text).digest()
  const credential = [keys.accessKeyId, ...scope].join('/')
  request.query = {}
  request.headers = {
    ...signed,
    'content-length': header('content-length'),
    authorization: `${ALGORITHM} Credential=${credential}, SignedHeaders=${names}, Signature=${signature.toString('hex')}`,
  }
}
