// The addons in a standalone build of Next.js, which runs without the directory of its build.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { startBroker } from '../../../src/testing.ts'
import { freePort } from '../../support/broker-process.ts'
import { within } from '../../support/time.ts'
import { Project } from './project.ts'

const PACKAGES = ['next@16.5.3', 'react@19', 'react-dom@19']
const NO_TELEMETRY = 'NEXT_TELEMETRY_DISABLED=1'

const ROUTE = `
import { EastGuard } from 'eastguard'
export const dynamic = 'force-dynamic'
export async function GET() {
  const client = new EastGuard({ seeds: [process.env.SEED] })
  await client.admin().createTopic('t')
  for (const codec of ['lz4', 'snappy', 'zstd'])
    await client.producer({ codec }).send({ topic: 't', value: codec.repeat(1000) })
  const lengths = []
  for await (const { value } of client.consumer({ topic: 't', stopAtEnd: true })) lengths.push(value.length)
  await client.close()
  return Response.json(lengths.sort())
}`

/** `install` holds npm's arguments that add the package. */
export async function checkNextStandalone(install: readonly string[]): Promise<void> {
  using project = new Project()
  await project.run('npm', ...install, ...PACKAGES)
  mkdirSync(join(project.dir, 'app'))
  project.write('app/route.js', ROUTE)
  project.write('next.config.mjs', "export default { output: 'standalone' }")
  await project.run('env', NO_TELEMETRY, 'node_modules/.bin/next', 'build', '--webpack')
  using deployed = new Project()
  cpSync(join(project.dir, '.next/standalone'), deployed.dir, { recursive: true })
  rmSync(project.dir, { recursive: true })

  await using broker = await startBroker()
  const variables = [NO_TELEMETRY, 'HOSTNAME=127.0.0.1', `PORT=${await freePort()}`]
  const server = spawn('env', [...variables, `SEED=${broker.address}`, 'node', 'server.js'], {
    cwd: deployed.dir,
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  try {
    let output = ''
    server.stdout.on('data', (text) => (output += text))
    const [, url = ''] = await within(60_000, 'Next.js', () => /(http:\S+)[^]*Ready/.exec(output))
    assert.equal(await (await fetch(url)).text(), '[3000,4000,6000]')
  } finally {
    if (server.kill('SIGKILL')) await once(server, 'exit')
  }
}
