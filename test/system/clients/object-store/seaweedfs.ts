// SeaweedFS, an S3-compatible server, on loopback. It is installed into build/clients on first use.

import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3'
import { freePort } from '../../../support/broker-process.ts'
import { within } from '../../../support/time.ts'

export interface SeaweedFs {
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly bucket: string
  /** Ends the process and keeps the data. */
  kill(): Promise<void>
  /** Starts it again on the same ports, and resolves when it stores objects. */
  restart(): Promise<void>
  /** Also deletes the data. */
  stop(): Promise<void>
}

const VERSION = '4.18'
const BUCKET = 'eastguard'
const START_MS = 120_000
const LOG_CHARS = 3000

/** Has room for 64 volumes of 1 GiB below `parent`, which are not preallocated. */
export async function startSeaweedFs(parent: string = tmpdir()): Promise<SeaweedFs> {
  // Brokers and commands that this process starts inherit these.
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] = 'true'
  const weed = install()
  const dir = mkdtempSync(resolve(parent, 'eastguard-seaweedfs-'))
  const keys = { accessKeyId: 'eastguard-test', secretAccessKey: randomUUID() }
  const credentials = [{ accessKey: keys.accessKeyId, secretKey: keys.secretAccessKey }]
  writeFileSync(
    join(dir, 's3.json'),
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }),
  )
  const { args, endpoint, sockets } = await commandLine()
  let log = ''
  let kill = async (): Promise<void> => {}
  const restart = async (): Promise<void> => {
    await kill()
    const child = spawn(weed, args, {
      cwd: dir,
      env: { HOME: dir, TMPDIR: dir },
      stdio: ['ignore', 'ignore', 'pipe'],
    })
    child.stderr.on('data', (chunk: Buffer) => {
      log = (log + chunk.toString()).slice(-LOG_CHARS)
    })
    const exited = new Promise((done) => child.on('close', done).on('error', done))
    const end = (): void => {
      child.kill('SIGKILL')
      for (const socket of sockets) rmSync(socket, { force: true })
    }
    process.once('exit', end)
    kill = async () => {
      process.off('exit', end)
      child.kill('SIGKILL')
      await exited
      end()
    }
    await untilWritable(endpoint, keys).catch((cause: unknown) => {
      throw new Error(`SeaweedFS did not start:\n${log}`, { cause })
    })
  }
  const stop = async (): Promise<void> => {
    await kill()
    rmSync(dir, { recursive: true, force: true })
  }
  try {
    await restart()
  } catch (error) {
    await stop()
    throw error
  }
  return { endpoint, ...keys, bucket: BUCKET, kill: () => kill(), restart, stop }
}

function install(): string {
  const home = resolve(`build/clients/seaweedfs-${VERSION}`)
  const weed = join(home, 'bin/weed')
  const source = ['--override-channels', '-c', 'conda-forge', `seaweedfs=${VERSION}`]
  if (!existsSync(weed))
    execFileSync('micromamba', ['create', '-qy', '-p', home, ...source], {
      stdio: ['ignore', process.stderr, process.stderr],
    })
  return weed
}

/** Paths in `args` are relative to the data directory, since that of a socket must be short. */
async function commandLine(): Promise<{ args: string[]; endpoint: string; sockets: string[] }> {
  const port = await freePort()
  const args = [
    'server',
    '-dir=.',
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    '-master.telemetry=false',
    '-master.volumeSizeLimitMB=1024',
    '-volume.max=64',
    '-filer',
    '-filer.localSocket=filer.sock',
    '-s3',
    `-s3.port=${port}`,
    '-s3.config=s3.json',
    '-s3.localSocket=s3.sock',
    '-s3.port.iceberg=0',
  ]
  for (const part of ['master', 'volume', 'filer']) args.push(`-${part}.port=${await freePort()}`)
  const sockets: string[] = []
  for (const part of ['master', 'volume', 'filer', 's3']) {
    const grpcPort = await freePort()
    args.push(`-${part}.port.grpc=${grpcPort}`)
    // No flag moves these.
    sockets.push(`/tmp/seaweedfs-${part}-grpc-${grpcPort}.sock`)
  }
  return { args, endpoint: `http://127.0.0.1:${port}`, sockets }
}

/** A new server stores one object at once, and then fails or delays puts for about 15 s. */
async function untilWritable(
  endpoint: string,
  credentials: Pick<SeaweedFs, 'accessKeyId' | 'secretAccessKey'>,
): Promise<void> {
  const client = new S3Client({
    endpoint,
    credentials: { ...credentials },
    region: 'us-east-1',
    forcePathStyle: true,
    defaultsMode: 'standard',
  })
  let stored = 0
  try {
    await within(START_MS, 'SeaweedFS stores two objects in a row', async () => {
      const options = { abortSignal: AbortSignal.timeout(START_MS) }
      await client.send(new CreateBucketCommand({ Bucket: BUCKET }), options).catch(() => {})
      const put = new PutObjectCommand({ Bucket: BUCKET, Key: 'ready', Body: 'x' })
      stored = await client.send(put, options).then(
        () => stored + 1,
        () => 0,
      )
      return stored === 2
    })
  } finally {
    client.destroy()
  }
}
