// The files and settings of a real broker that requires TLS and a login.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ClientOptions } from '../../src/index.ts'
import { type Issued, issue, writeCertificate } from './certificates.ts'

export const PASSWORD = 'correct-horse'

interface SecureConfig {
  readonly ca: Issued
  readonly config: Readonly<Record<string, string>> &
    Readonly<Record<'tls_ca_file' | 'tls_cert_file' | 'tls_key_file', string>>
  /** Logs in as admin. */
  readonly client: ClientOptions
}

export async function secureConfig(
  dir: string,
  hosts: readonly string[] = ['127.0.0.1'],
): Promise<SecureConfig> {
  const ca = await issue({ name: 'test CA' })
  const config = {
    ...writeCertificate(dir, await issue({ name: 'broker', issuer: ca, hosts })),
    tls_ca_file: join(dir, 'ca.crt'),
    auth: 'required',
    admin_password_file: join(dir, 'admin.password'),
  }
  writeFileSync(config.tls_ca_file, ca.cert)
  writeFileSync(config.admin_password_file, PASSWORD)
  const client = { tls: { ca: ca.cert }, credentials: { user: 'admin', password: PASSWORD } }
  return { ca, config, client }
}
