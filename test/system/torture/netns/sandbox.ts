// Runs a program in private network and PID namespaces. The program is PID 1, so when it exits the
// kernel ends its other processes and removes its links.
//
//   this machine ──(unshare)── network namespace "switch", PID namespace: the program
//                                  └── (unshare) one network namespace for each host, see hosts.ts
//
// Requires root or unprivileged user namespaces, and reports when neither is available.

import { spawn, spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { mkdtemp, rmdir } from 'node:fs/promises'
import { platform, tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const INSIDE = '--inside'

/** What hosts.ts makes. */
const PROBE = [
  'ip link add probe type bridge',
  'ip link add probe-a type veth peer name probe-b',
  'ip neigh replace 10.77.0.1 lladdr 02:00:00:00:00:01 dev probe nud permanent',
  'ip rule add to 10.77.0.1 ipproto tcp dport 1 blackhole',
  'nsenter --version',
].join(' && ')

/** What `Host.filter` needs besides. */
export const FIREWALL_PROBE: string = [
  'nft add table inet probe',
  "nft 'add chain inet probe input { type filter hook input priority 0; }'",
  'nft add rule inet probe input tcp dport 1 reject with tcp reset',
].join(' && ')

/** Why nothing can be run so here; undefined: it can. `probe` is a further command that must work. */
export function sandboxUnavailable(probe: string = 'true'): string | undefined {
  if (platform() !== 'linux') return `network namespaces are Linux's, this is ${platform()}`
  const script = `${PROBE} && ${probe}`
  const { status, stderr, error } = spawnSync('unshare', [...words(), 'sh', '-c', script], {
    encoding: 'utf8',
  })
  if (status === 0) return undefined
  return `the test's network namespaces cannot be set up here: ${error?.message ?? stderr.trim()}`
}

/** Node, with this program; resolves with the exit code when it has ended. */
export async function runSandboxed(
  program: string,
  args: readonly string[],
  print: (text: string) => void,
): Promise<number | string> {
  const child = spawn('unshare', [...words(), process.execPath, program, ...args], {
    // The program ends when its standard input does: also when this process is killed.
    stdio: ['pipe', 'pipe', 'pipe'],
  })
  child.stdout.setEncoding('utf8').on('data', print)
  child.stderr.setEncoding('utf8').on('data', print)
  return new Promise((resolve, reject) => {
    child.once('error', reject)
    child.once('close', (code, signal) => resolve(code ?? signal ?? 'unknown'))
  })
}

/**
 * The whole of a program that runs `inside` in a sandbox, with a directory for its data. It exits
 * with the result of `inside`, or with 2 if there can be no sandbox.
 */
export async function sandboxedMain(
  moduleUrl: string,
  inside: (args: readonly string[], dir: string) => Promise<number>,
  probe?: string,
): Promise<void> {
  const args = process.argv.slice(2)
  if (args[0] === INSIDE) {
    const dir = await mkdtemp(join(tmpdir(), 'eastguard-apart-'))
    // The parent process has exited. Exiting here also ends all brokers.
    process.stdin.once('close', () => {
      rmSync(dir, { recursive: true, force: true, maxRetries: 3 })
      process.exit(1)
    })
    process.stdin.resume()
    const code = await inside(args.slice(1), dir)
    // Data kept after a violation is not removed.
    await rmdir(dir).catch(() => {})
    process.exit(code)
  }
  const trouble = sandboxUnavailable(probe)
  if (trouble !== undefined) {
    console.log(trouble)
    process.exitCode = 2
    return
  }
  const print = (text: string): void => void process.stdout.write(text)
  const code = await runSandboxed(fileURLToPath(moduleUrl), [INSIDE, ...args], print)
  process.exitCode = typeof code === 'number' ? code : 1
}

function words(): readonly string[] {
  const user = process.getuid?.() === 0 ? [] : ['--user', '--map-root-user']
  return [...user, '--net', '--pid', '--fork', '--kill-child', '--mount-proc', '--']
}
