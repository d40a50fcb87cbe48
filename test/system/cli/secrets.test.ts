// However a secret is misplaced, the programs do not print it.

import assert from 'node:assert/strict'
import { tmpdir } from 'node:os'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { inspect } from 'node:util'
import { type ConfigInputs, loadConfig } from '../../../src/app/config/load.ts'
import { runProgram } from '../../support/programs.ts'

const SECRET = 'hunter2hunter2hunter2'
const PEM = `-----BEGIN PRIVATE KEY-----\n${SECRET}\n-----END PRIVATE KEY-----`

/** The error or the warnings, one of which there must be. */
function complaintOf(inputs: ConfigInputs): string {
  let warnings: readonly string[]
  try {
    warnings = loadConfig(inputs).warnings
  } catch (error) {
    return inspect(error, { depth: 5 })
  }
  assert.notDeepEqual(warnings, [])
  return warnings.join('\n')
}

for (const [text, expected] of [
  [`admin_password: ${SECRET}`, /admin_password \(file .*no such key/],
  [`users: [{ password: ${SECRET} }]`, /users \(file .*no such key/],
  [`{ admin_password:${SECRET} }`, /admin_password:\.\.\. \(file/],
  [`auth:\n  admin_password: ${SECRET}`, /auth is a nested value/],
  [`join_seed_nodes:\n  - cluster_key: ${SECRET}`, /join_seed_nodes is a nested value/],
  [`cluster_key: [${SECRET}]`, /cluster_key is not shown/],
  [`cluster_key: *${SECRET}`, /not valid YAML: an alias/],
  [`cluster_key: |${SECRET}`, /not valid YAML: line 1/],
  [`cluster_key: !${SECRET} ${SECRET}`, /line 1, column 14: a value that starts with !/],
  [`auth: off\ncluster_key:${SECRET}`, /not valid YAML: line 2/],
] as const) {
  test(`the config file ${JSON.stringify(text)} is reported without its secret`, () => {
    const readFile = (path: string) => (path === 'eastguard.yaml' ? text : undefined)
    const complaint = complaintOf({ readFile })
    assert.match(complaint, expected)
    assert.ok(!complaint.includes(SECRET), complaint)
  })
}

test('variables and options are reported without their secrets', () => {
  for (const inputs of [
    { env: { EASTGUARD_ADMIN_PASSWORD: SECRET } },
    { env: { EASTGUARD_TLS_KEY_FILE: PEM, EASTGUARD_TLS_CERT_FILE: PEM } },
    { given: { admin_password: SECRET } },
  ]) {
    const complaint = complaintOf(inputs)
    assert.ok(!complaint.includes(SECRET), complaint)
  }
})

for (const [program, ...words] of [
  ['eastguard', 'config', 'check'],
  ['eastguard', '--json', 'server'],
  ['eg-cli', 'whoami'],
  ['walrus-node', '--node-id', '1'],
]) {
  test(`${program} ${words.join(' ')} names an unknown flag without its value`, async () => {
    const script = fileURLToPath(new URL(`../../../src/cli/${program}.js`, import.meta.url))
    for (const flag of ['--admin-password=', '-Z']) {
      const output = await outputOf([script, ...words, flag + SECRET])
      assert.ok(output.includes(`unknown option '${flag.replace('=', '')}'`), output)
      assert.ok(!output.includes(SECRET), output)
    }
  })
}

test('eastguard config does not print a secret that is given in place of a file', async () => {
  const script = fileURLToPath(new URL('../../../bin/eastguard.js', import.meta.url))
  const registry = { SCHEMA_REGISTRY_URL: 'http://127.0.0.1:1', SCHEMA_REGISTRY_USER: 'a' }
  const listener = { name: 'a', protocol: 'kafka', port: 9094, tls_cert_file: script }
  for (const variables of [
    { CLUSTER_KEY_FILE: 'hunter2' },
    { CLUSTER_KEY_FILE: '/abc/hunter2=' },
    { AUTH: 'required', ADMIN_PASSWORD_FILE: 'my.hunter2.password' },
    { AUTH: 'required', ADMIN_PASSWORD_FILE: 'pa$hunter2' },
    { TLS_KEY_FILE: 'hunter2', TLS_CERT_FILE: script },
    { ...registry, SCHEMA_REGISTRY_PASSWORD_FILE: 'hunter2' },
    { LISTENERS: JSON.stringify([{ ...listener, tls_key_file: 'hunter2' }]) },
    { LISTENERS: JSON.stringify([{ ...listener, tls_key_file: 'a$hunter2' }]) },
  ] as const) {
    const env = Object.fromEntries(Object.entries(variables).map(([k, v]) => [`EASTGUARD_${k}`, v]))
    for (const words of [['check'], ['show', '--json']]) {
      const output = await outputOf([script, 'config', ...words], env)
      assert.match(output, /_file/)
      assert.ok(!output.includes('hunter2'), output)
    }
  }
})

test('eg-cli does not print a secret that is given in place of a file, a user or an address', async () => {
  const script = fileURLToPath(new URL('../../../bin/eg-cli.js', import.meta.url))
  const hex = '5e'.repeat(32)
  for (const [line, expected, env] of [
    [`--user a --password-file ${SECRET} whoami`, /--password-file: the file does not exist;/],
    [`--token-file ${SECRET.repeat(20)} whoami`, /--token-file: the file does not exist/],
    [`create-user a --new-password-file /${SECRET}/x`, /--new-password-file: the file/],
    [`--tls-key-file ${tmpdir()}/${SECRET} whoami`, /--tls-key-file: the file does not exist in /],
    ['whoami', /EASTGUARD_TOKEN_FILE: the file/, { EASTGUARD_TOKEN_FILE: SECRET }],
    [`--user a:${SECRET} whoami`, /the user is only a name/],
    [`--seeds a:${SECRET}@127.0.0.1:1 whoami`, /a seed is host:port/],
    [`egt_0123456789abcdef_${hex}`, /egt_0123456789abcdef_\.\.\./],
  ] as const) {
    const output = await outputOf([script, ...line.split(' ')], { ...env })
    assert.match(output, expected)
    assert.ok(!output.includes(SECRET) && !output.includes(hex), output)
  }
})

async function outputOf(
  args: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<string> {
  const { out, err } = await runProgram(process.execPath, args, { env })
  return out + err
}
