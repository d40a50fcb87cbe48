// Issues ECDSA P-256 certificates for local clusters and tests. Node cannot create certificates.

import 'reflect-metadata'
import { createPrivateKey, KeyObject, webcrypto } from 'node:crypto'
import { isIP } from 'node:net'
import * as x509 from '@peculiar/x509'

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' }
const DAY_MS = 24 * 60 * 60 * 1000

/**
 * Returns `{ cert, key }` as PEM text. Without `issuer` the result is a certificate authority.
 * With `hosts` it is a server certificate, otherwise a client certificate. Negative `days` give an
 * expired certificate.
 */
export async function issue({ name, issuer, hosts, days = 365 }) {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
  const authority = issuer && new x509.X509Certificate(issuer.cert)
  const subject = [{ CN: [{ utf8String: name }] }]
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: authority?.subjectName ?? subject,
    notBefore: new Date(Date.now() + (Math.min(days, 0) - 1) * DAY_MS),
    notAfter: new Date(Date.now() + days * DAY_MS),
    publicKey: keys.publicKey,
    signingKey: issuer ? await importKey(issuer.key) : keys.privateKey,
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(!issuer, undefined, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create((authority ?? keys).publicKey),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags[issuer ? 'digitalSignature' : 'keyCertSign'], true),
      ...(issuer ? purpose(hosts) : []),
    ],
  })
  return {
    cert: `${certificate.toString('pem')}\n`,
    key: KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }),
  }
}

function purpose(hosts) {
  const { clientAuth, serverAuth } = x509.ExtendedKeyUsage
  if (hosts === undefined) return [new x509.ExtendedKeyUsageExtension([clientAuth])]
  const names = hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }))
  return [
    new x509.ExtendedKeyUsageExtension([serverAuth]),
    new x509.SubjectAlternativeNameExtension(names),
  ]
}

function importKey(pem) {
  const der = createPrivateKey(pem).export({ type: 'pkcs8', format: 'der' })
  return webcrypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign'])
}
