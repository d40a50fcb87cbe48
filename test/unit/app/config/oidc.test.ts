import assert from 'node:assert/strict'
import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { authOptions } from '../../../../src/app/config/auth.ts'
import { configOf } from '../../../../src/app/config/load.ts'
import { inTempDir } from '../../../support/virtual-time.ts'

const OIDC = { auth: 'required', oidc_issuer: 'https://issuer.test', oidc_audience: 'a,b' }

test('OIDC is off by default, and settings that cannot be honoured are refused', () => {
  assert.equal(authOptions(configOf({ auth: 'required' }))?.oidc, undefined)
  assert.deepEqual(authOptions(configOf(OIDC))?.oidc?.[0]?.audiences, ['a', 'b'])
  configOf({ ...OIDC, oidc_issuer: 'http://[::1]:3000/realms/a' })
  configOf({ ...OIDC, oidc_issuer: 'a name', oidc_jwks_url: 'http://localhost/keys' })
  for (const [change, fault] of [
    [{ auth: 'off' }, /auth is off/],
    [{ oidc_audience: [] }, /needs oidc_audience/],
    [{ oidc_issuer: undefined }, /oidc_audience is set, but oidc_issuer is not/],
    [{ oidc_issuer: 'a name' }, /oidc_issuer is not an https URL/],
    [{ oidc_issuer: 'http://127.0.0.1.test' }, /oidc_issuer uses plain http/],
    [{ oidc_jwks_url: 'http://issuer.test/keys' }, /oidc_jwks_url uses plain http/],
    [{ oidc_jwks_url: 'https://a:secret@issuer.test' }, /^(?!.*secret).*user or password/],
    [{ oidc_jwks_url: 'https://issuer.test', oidc_jwks_file: 'keys' }, /has no effect/],
  ] as const)
    assert.throws(() => configOf({ ...OIDC, ...change }), { message: fault })
})

test('further issuers need distinct names and tokens, and inherit no claims', () => {
  const staff = { name: 'staff', issuer: 'https://staff.test', audience: 'c' }
  const config = configOf({
    ...OIDC,
    oidc_roles_claim: 'groups',
    oidc_issuers: JSON.stringify([staff]),
  })
  assert.deepEqual(
    authOptions(config)?.oidc?.map(({ rolesClaim }) => rolesClaim),
    ['groups', undefined],
  )
  for (const [issuers, message] of [
    [[staff, { ...staff, issuer: 'https://other.test' }], /the name staff twice/],
    [
      [{ ...staff, issuer: OIDC.oidc_issuer, audience: 'c,b' }],
      /repeats another issuer with the same audience/,
    ],
    [[{ ...staff, name: 'a:b' }], /a lower-case letter/],
    [[{ ...staff, audience: [] }], /needs oidc_issuers.staff.audience/],
    [[{ ...staff, role_claim: 'a' }], /did you mean roles_claim/],
    [[{ ...staff, issuer: 'http://staff.test' }], /plain http.*set oidc_issuers.staff.jwks_url/],
  ] as const)
    assert.throws(() => configOf({ ...OIDC, oidc_issuers: issuers }), { message })
})

test("an audience that all of an issuer's clients have is refused", () => {
  const message = /audience has .* other services/
  for (const audience of ['account', 'api://default', 'sts.amazonaws.com']) {
    assert.throws(() => configOf({ ...OIDC, oidc_audience: `eastguard,${audience}` }), { message })
    const issuers = [{ name: 'staff', issuer: 'https://staff.test', audience }]
    assert.throws(() => configOf({ ...OIDC, oidc_issuers: issuers }), { message })
  }
})

test('a file of the OIDC settings that cannot be used stops the start', () =>
  inTempDir(async (dir) => {
    const path = join(dir, 'file.txt')
    const refuses = (key: string, message: RegExp): void =>
      assert.throws(() => authOptions(configOf({ ...OIDC, [key]: path })), { message })
    refuses('oidc_token_file', /\(oidc_token_file\) cannot be used: the file does not exist/)
    writeFileSync(path, '{"keys": []}')
    refuses('oidc_token_file', /one token/)
    refuses('oidc_ca_file', /no PEM certificate/)
    refuses('oidc_jwks_file', /no public signing key/)
  }))

test("a failed refresh of a further issuer names that issuer's settings", (t) =>
  inTempDir(async (dir) => {
    let status = 200
    const server = createServer((_, response) =>
      response.writeHead(status).end('{"issuer": "another", "jwks_uri": ""}'),
    )
    t.after(() => server.close().closeAllConnections())
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    const staff = { name: 'staff', issuer, audience: 'c', token_file: join(dir, 'token') }
    writeFileSync(staff.token_file, 'token')
    const options = authOptions(configOf({ auth: 'required', oidc_issuers: [staff] }))
    const refresh = async () => await options?.oidc?.[0]?.source.fetch(t.signal)
    await assert.rejects(refresh, /; oidc_issuers.staff.issuer must equal it/)
    status = 403
    await assert.rejects(refresh, /check oidc_issuers.staff.token_file/)
    rmSync(staff.token_file)
    await assert.rejects(refresh, /cannot read oidc_issuers.staff.token_file/)
  }))
