// The verifier under load, and with an issuer or files that hang.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Scope } from '../../../src/base/scope.ts'
import { JwtVerifier } from '../../../src/broker/auth/oidc/jwt-verifier.ts'
import type { OidcOptions } from '../../../src/broker/auth/options.ts'
import type { KeySource } from '../../../src/ports/oidc.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { secured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'
import { OidcCluster, parse, REFRESH_MS } from './oidc-support.ts'

const KEYS = '{"keys":["first"]}'
const never = (): Promise<never> => new Promise(() => {})

function start(cluster: Cluster, source: Partial<KeySource>, disk?: OidcOptions['disk']) {
  const verifier = new JwtVerifier(
    new Scope(cluster.world.clock),
    [
      {
        issuer: 'https://issuer.test',
        audiences: ['eastguard'],
        audienceClaim: 'aud',
        userClaim: 'sub',
        toleranceMs: 0,
        refreshMs: REFRESH_MS,
        source: { location: 'test', parse, fetch: async () => KEYS, ...source },
        disk,
      },
    ],
    cluster.world.process('broker').ports,
  )
  const issuer = verifier.issuers[0] ?? assert.fail()
  const tokens = new OidcCluster(cluster)
  return {
    keys: issuer.keys,
    verify: (key: string) => verifier.verify(issuer, tokens.token({}, key), () => {}),
  }
}

test('signatures are checked two at a time, and once if the keys have not changed', () =>
  simulate(secured(0), async (cluster) => {
    const checks = { total: 0, running: 0, most: 0 }
    const { verify } = start(cluster, {
      parse: (text) => ({
        ...parse(text),
        async verify(...args) {
          checks.total++
          checks.most = Math.max(checks.most, ++checks.running)
          await cluster.sleep(1)
          checks.running--
          return await parse(text).verify(...args)
        },
      }),
    })
    await cluster.sleep(100)
    const outcomes = await Promise.all(Array.from({ length: 50 }, () => verify('other')))
    assert.deepEqual(checks, { total: 50, running: 0, most: 2 })
    const last = outcomes.at(-1)
    assert.ok(last && 'undecided' in last)
    assert.match(last.undecided.hint, /too many refreshes/)
  }))

test('tokens that wait for a hung issuer do not hold up those of known keys', () =>
  simulate(secured(0), async (cluster) => {
    let fetches = 0
    const { verify } = start(cluster, {
      fetch: async () => (fetches++ === 0 ? KEYS : await never()),
    })
    const waiting: ReturnType<typeof verify>[] = []
    for (let round = 0; round < 3; round++) {
      await cluster.sleep(10)
      waiting.push(...Array.from({ length: 500 }, () => verify('other')))
    }
    assert.ok('user' in (await verify('first')))
    assert.ok((await Promise.all(waiting)).every((outcome) => 'undecided' in outcome))
  }))

test('a read that hangs fails the refresh, and is not repeated until it returns', () =>
  simulate(secured(0), async (cluster) => {
    let fetches = 0
    const fetch = async (): Promise<string> => {
      if (++fetches === 2) await cluster.sleep(100_000)
      return KEYS
    }
    const { keys } = start(cluster, { fetch })
    await cluster.sleep(100_000)
    assert.deepEqual([keys.isFailing, fetches], [true, 2])
    await cluster.sleep(3 * REFRESH_MS)
    assert.equal(keys.isFailing, false)
  }))

test('a saved copy that hangs stops neither refreshes nor logins', () =>
  simulate(secured(0), async (cluster) => {
    for (const hangsOn of ['read', 'create-new']) {
      const { disk: real } = cluster.world.process(hangsOn, cluster.world.disk({ latencyMs: 1 }))
      const open: typeof real.open = (path, options) =>
        options.mode === hangsOn ? never() : real.open(path, options)
      let text = KEYS
      const { verify } = start(cluster, { fetch: async () => text }, { open } as typeof real)
      assert.ok('user' in (await verify('first')))
      text = '{"keys":["second"]}'
      await cluster.sleep(REFRESH_MS + 100)
      assert.deepEqual(await verify('first'), { fault: 'unknown key' })
    }
  }))
