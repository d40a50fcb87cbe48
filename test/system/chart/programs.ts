// Starts programs and sends requests without blocking, because the kubelet shares this process.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import * as http from 'node:http'
import * as https from 'node:https'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import type { Variables } from '../deploy/pod.ts'

export const TOOLS: string = resolve('build/chart-tools')
export const CHART: string = resolve('deploy/helm/eastguard')
/** Release 0.5.0. */
export const PREVIOUS_COMMIT = '68da5ccf'
export const WAIT_MS = 300_000

export class Program {
  output = ''
  errors = ''
  readonly child: ChildProcess
  /** Resolves with the exit code, or null after a signal. */
  readonly ended: Promise<unknown>

  constructor([command = '', ...words]: readonly string[], env: Variables, input = '') {
    const child = spawn(command, words, { env: { PATH: join(TOOLS, 'bin'), ...env } })
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      this.output += chunk
    })
    child.stderr.setEncoding('utf8').on('data', (chunk: string) => {
      this.errors += chunk
    })
    child.stdin.on('error', () => {}).end(input)
    this.child = child
    this.ended = once(child, 'close').then(([code]) => code)
  }

  /** Resolves with the standard output, or rejects with all output. */
  async result(): Promise<string> {
    if ((await this.ended) === 0) return this.output
    throw new Error(`${this.child.spawnargs.join(' ')}\n${this.output}${this.errors}`)
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL')
    await this.ended
  }
}

/** The status is 0 if the server cannot be reached. */
export async function send(
  url: string,
  options: https.RequestOptions = {},
  body?: string,
): Promise<{ readonly status: number; readonly body: string }> {
  const request = (url.startsWith('https') ? https : http).request(url, options)
  try {
    const [response] = (await once(request.end(body), 'response')) as [http.IncomingMessage]
    return { status: response.statusCode ?? 0, body: await text(response) }
  } catch (error) {
    return { status: 0, body: String(error) }
  }
}

export function releasedManifest(): string {
  return String(execFileSync('git', ['show', `${PREVIOUS_COMMIT}:deploy/kubernetes.yaml`]))
}
