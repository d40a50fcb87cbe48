// Which changed TLS files replace the running ones.

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { ServerCertificate } from '../../../src/io/tls/server-certificate.ts'
import { SimClock } from '../../../src/sim/ports/clock.ts'
import { simLog } from '../../../src/sim/ports/log.ts'
import { type Issued, issue } from '../../support/certificates.ts'
import { tempDir } from '../../support/temp-dir.ts'

const DAY_MS = 86_400_000
const ca = await issue({ name: 'CA' })
const expiredCa = await issue({ name: 'old CA', days: -1 })
const leaf = (days: number, issuer = ca) => issue({ name: 'broker', issuer, hosts: ['b'], days })
const expiryOf = ({ cert }: Issued): number => Date.parse(new X509Certificate(cert).validTo)

type Files = Issued & { readonly ca?: string }

function serve(t: TestContext, first: Files) {
  const dir = tempDir('certificate')
  const paths = { cert: join(dir, 'crt'), key: join(dir, 'key'), ca: join(dir, 'ca') }
  const write = (files: Files): void => {
    writeFileSync(paths.cert, files.cert)
    writeFileSync(paths.key, files.key)
    writeFileSync(paths.ca, files.ca ?? ca.cert)
  }
  write(first)
  const log = simLog()
  const files = { ...paths, requireClientCertificate: false }
  const certificate = new ServerCertificate('out', files, new SimClock(), log)
  /** Returns the log line of a refusal. */
  const offer = async (next: Files): Promise<string> => {
    write(next)
    await certificate.reloadNow()
    const isInUse =
      certificate.options.cert === next.cert && certificate.options.ca === (next.ca ?? ca.cert)
    assert.equal(certificate.isFailing, !isInUse)
    return isInUse ? 'in use' : JSON.stringify(log.lines.at(-1))
  }
  return { certificate, offer }
}

test('an expired certificate does not replace a valid one', async (t) => {
  const [first, renewed] = [await leaf(30), await leaf(60)]
  const { certificate, offer } = serve(t, first)
  assert.match(await offer(await leaf(-1)), /previous ones stay.*"out".*CN=broker.*expired on/)
  assert.equal(certificate.options.cert, first.cert)
  assert.equal(certificate.expiresMs, expiryOf(first))
  assert.equal(await offer(renewed), 'in use')
  assert.equal(certificate.expiresMs, expiryOf(renewed))
})

test('a certificate that is not valid yet is used once it is', async (t) => {
  const { offer } = serve(t, await leaf(30))
  const nowMs = Date.now()
  t.mock.timers.enable({ apis: ['Date'], now: nowMs + 5 * DAY_MS })
  const early = await leaf(30)
  t.mock.timers.setTime(nowMs)
  assert.match(await offer(early), /is not valid before/)
  t.mock.timers.setTime(nowMs + 5 * DAY_MS)
  assert.equal(await offer(early), 'in use')
})

test('the signer in the certificate file must be valid, and its expiry counts', async (t) => {
  const { certificate, offer } = serve(t, await leaf(30))
  const chained = async (issuer: Issued, more = ''): Promise<Issued> => {
    const { cert, key } = await leaf(60, issuer)
    return { cert: cert + more + issuer.cert, key }
  }
  assert.match(
    await offer(await chained(expiredCa)),
    /intermediate certificate.*old CA.*expired on/,
  )
  const shortLived = await issue({ name: 'short CA', days: 20 })
  assert.equal(await offer(await chained(shortLived, expiredCa.cert)), 'in use')
  assert.equal(certificate.expiresMs, expiryOf(shortLived))
})

test('a CA file needs one valid authority', async (t) => {
  const first = await leaf(30)
  const { offer } = serve(t, first)
  assert.match(await offer({ ...first, ca: expiredCa.cert }), /authority.*tls_ca_file.*expired on/)
  assert.equal(await offer({ ...first, ca: expiredCa.cert + ca.cert }), 'in use')
})

test('an expired file that is already in use does not block the renewal of another', async (t) => {
  const { offer } = serve(t, { ...(await leaf(-1)), ca: expiredCa.cert })
  assert.equal(await offer({ ...(await leaf(30)), ca: expiredCa.cert }), 'in use')
})
