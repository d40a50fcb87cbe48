// Typed access to scripts/certificates.mjs.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'

export interface Issued {
  readonly cert: string
  readonly key: string
}

type Issue = (request: {
  readonly name: string
  readonly issuer?: Issued
  readonly hosts?: readonly string[]
  readonly days?: number
}) => Promise<Issued>

const SCRIPT = new URL('../../../scripts/certificates.mjs', import.meta.url)

export const issue: Issue = ((await import(SCRIPT.href)) as { issue: Issue }).issue

/** Writes a broker certificate into `dir` and returns the configuration keys that name it. */
export function writeCertificate(
  dir: string,
  { cert, key }: Issued,
): { readonly tls_cert_file: string; readonly tls_key_file: string } {
  const config = { tls_cert_file: join(dir, 'broker.crt'), tls_key_file: join(dir, 'broker.key') }
  writeFileSync(config.tls_cert_file, cert)
  writeFileSync(config.tls_key_file, key)
  return config
}
