// Validates the TLS configuration and the files that it names.

import { messageOf } from '../../base/errors.ts'
import { loadTlsFiles, type TlsFiles } from '../../io/tls/server-certificate.ts'
import type { ResolvedConfig } from './key.ts'

/** Undefined if TLS is off. */
export function tlsFilesOf(config: ResolvedConfig): TlsFiles | undefined {
  const cert = config.tlsCertFile
  const key = config.tlsKeyFile
  const ca = config.tlsCaFile
  const requireClientCertificate = config.tlsClientAuth === 'required'
  if (cert === '' && key === '' && ca === '' && !requireClientCertificate) return undefined
  return { cert, key, ca: ca === '' ? undefined : ca, requireClientCertificate }
}

export function tlsFaults(config: ResolvedConfig): string[] {
  const files = tlsFilesOf(config)
  if (files === undefined) return []
  if (files.cert === '' || files.key === '')
    return ['TLS needs both tls_cert_file and tls_key_file']
  if (files.requireClientCertificate && files.ca === undefined) {
    return ['tls_client_auth is required: set tls_ca_file to verify client certificates']
  }
  try {
    loadTlsFiles(files)
    return []
  } catch (error) {
    return [messageOf(error)]
  }
}
