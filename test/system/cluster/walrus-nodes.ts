// Three walrus-node processes, started from one directory on free ports.

import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { PortPool } from '../../../src/app/test-cluster/port-pool.ts'
import { WalrusClient } from '../../../src/app/walrus-client.ts'
import { EastGuard } from '../../../src/index.ts'
import { nodeStreams } from '../../../src/io/tcp/node-streams.ts'
import { within } from '../../support/time.ts'
import { inTempDir } from '../../support/virtual-time.ts'
import { pipeline } from '../../support/walrus.ts'

export const IDS: readonly number[] = [1, 2, 3]
const WAIT_MS = 120_000

export class WalrusNodes {
  private readonly dir: string
  private readonly ports: readonly number[]
  private readonly env: NodeJS.ProcessEnv
  private readonly running = new Map<number, { child: ChildProcess; log: string }>()

  constructor(dir: string, ports: readonly number[], env: NodeJS.ProcessEnv) {
    this.dir = dir
    this.ports = ports
    this.env = env
  }

  port(id: number): number {
    return this.ports[id + 2] ?? assert.fail()
  }

  log(id: number): string {
    return this.running.get(id)?.log ?? ''
  }

  /** The caller closes it. */
  sdk(id: number = 1): EastGuard {
    return new EastGuard({ seeds: [/"native":"(.*?)"/.exec(this.log(id))?.[1] ?? assert.fail()] })
  }

  async start(ids: readonly number[] = IDS): Promise<void> {
    await Promise.all(ids.map((id) => this.launch(id)))
  }

  private launch(id: number): Promise<unknown> {
    const join = id === 1 ? '' : ` --join 127.0.0.1:${this.ports[0]}`
    const flags = `--node-id ${id} --raft-port ${this.ports[id - 1]} --client-port ${this.port(id)}${join}`
    const args = [resolve('build/bin/walrus-node.js'), ...flags.split(' ')]
    const child = spawn(process.execPath, args, { cwd: this.dir, env: this.env })
    const node = { child, log: '' }
    this.running.set(id, node)
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      node.log += text
    })
    return within(WAIT_MS, `node ${id}`, () => {
      assert.equal(child.exitCode, null, node.log)
      return node.log.includes('"native"')
    })
  }

  async stop(signal: NodeJS.Signals, ids: readonly number[] = IDS): Promise<void> {
    const children = ids.flatMap((id) => this.running.get(id)?.child ?? [])
    await Promise.all(
      children.filter((child) => child.kill(signal)).map((child) => once(child, 'exit')),
    )
  }

  /** Waits until node `id` sees `alive` brokers, replicated metadata and a leader for every range. */
  async available(id: number = 1, alive: number = 3): Promise<void> {
    const sdk = this.sdk(id)
    try {
      await within(WAIT_MS, 'the cluster', async () => {
        const { brokers, issues, shards, shardsLed } = await sdk.admin().describeCluster()
        const full = brokers.filter(
          (broker) => broker.state === 'alive' && broker.shards === shards,
        )
        return (
          full.length === alive &&
          shardsLed === shards &&
          issues.every(({ kind }) => alive < 3 && kind !== 'unavailable')
        )
      })
    } finally {
      await sdk.close()
    }
  }

  async send(id: number, ...commands: string[]): Promise<string[]> {
    const client = await this.connect(id)
    return await pipeline(client, commands).finally(() => client.close())
  }

  /** Sends each command once the previous one is answered, as Walrus's own clients do. */
  async sendInTurn(id: number, commands: readonly string[]): Promise<string[]> {
    const client = await this.connect(id)
    const answers: string[] = []
    try {
      for (const command of commands) answers.push(...(await pipeline(client, [command])))
    } finally {
      client.close()
    }
    return answers
  }

  private connect(id: number): Promise<WalrusClient> {
    return WalrusClient.connect(nodeStreams, { host: '127.0.0.1', port: this.port(id) })
  }
}

export function withNodes(
  env: NodeJS.ProcessEnv,
  run: (nodes: WalrusNodes) => Promise<void>,
): Promise<void> {
  return inTempDir(async (dir) => {
    const pool = new PortPool()
    const ports: number[] = []
    while (ports.length < 6) ports.push(await pool.take())
    const nodes = new WalrusNodes(dir, ports, {
      EASTGUARD_METADATA_SHARDS: '8',
      EASTGUARD_WAL_FILE_BYTES: '8MiB',
      ...env,
    })
    try {
      await nodes.start()
      await nodes.available()
      await run(nodes)
    } finally {
      await nodes.stop('SIGKILL')
      await pool.release()
    }
  })
}
