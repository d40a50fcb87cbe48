// SeaweedFS, an S3-compatible server, on loopback. It is installed into build/clients on first use.

import { execFileSync, spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3'
import { freePort } from '../../support/broker-process.ts'
import { within } from '../../support/time.ts'

export interface SeaweedFs {
  readonly endpoint: string
  readonly accessKeyId: string
  readonly secretAccessKey: string
  readonly bucket: string
  /** Also deletes the data. */
  stop(): Promise<void>
}

const VERSION = '4.18'

/** Has room for 64 volumes of 1 GiB, which are not preallocated. */
export async function startSeaweedFs(): Promise<SeaweedFs> {
  process.env['AWS_EC2_METADATA_DISABLED'] = 'true'
  process.env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] = 'true'
  const home = resolve(`build/clients/seaweedfs-${VERSION}`)
  const weed = join(home, 'bin/weed')
  if (!existsSync(weed))
    execFileSync(
      'micromamba',
      [
        'create',
        '-qy',
        '-p',
        home,
        '--override-channels',
        '-c',
        'conda-forge',
        `seaweedfs=${VERSION}`,
      ],
      { stdio: 'inherit' },
    )
  const dir = mkdtempSync(join(tmpdir(), 'eastguard-seaweedfs-'))
  const keys = { accessKeyId: 'eastguard-test', secretAccessKey: randomUUID() }
  const credentials = [{ accessKey: keys.accessKeyId, secretKey: keys.secretAccessKey }]
  writeFileSync(
    join(dir, 's3.json'),
    JSON.stringify({ identities: [{ name: 'test', credentials, actions: ['Admin'] }] }),
  )
  const port = await freePort()
  const args = [
    'server',
    `-dir=${dir}`,
    '-ip=127.0.0.1',
    '-ip.bind=127.0.0.1',
    '-master.telemetry=false',
    '-master.volumeSizeLimitMB=1024',
    '-volume.max=64',
    '-filer',
    `-filer.localSocket=${dir}/filer.sock`,
    '-s3',
    `-s3.port=${port}`,
    `-s3.config=${dir}/s3.json`,
    `-s3.localSocket=${dir}/s3.sock`,
    '-s3.port.iceberg=0',
  ]
  for (const part of ['master', 'volume', 'filer']) args.push(`-${part}.port=${await freePort()}`)
  for (const part of ['master', 'volume', 'filer', 's3'])
    args.push(`-${part}.port.grpc=${await freePort()}`)
  const child = spawn(weed, args, {
    cwd: dir,
    env: { HOME: dir, TMPDIR: dir },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let log = ''
  child.stderr.on('data', (chunk: Buffer) => {
    log = (log + chunk.toString()).slice(-3000)
  })
  const exited = new Promise((done) => child.on('close', done).on('error', done))
  const stop = async (): Promise<void> => {
    child.kill('SIGKILL')
    await exited
    rmSync(dir, { recursive: true, force: true })
  }
  const endpoint = `http://127.0.0.1:${port}`
  const bucket = 'eastguard'
  const client = new S3Client({
    endpoint,
    credentials: { ...keys },
    region: 'us-east-1',
    forcePathStyle: true,
  })
  try {
    await within(60_000, 'SeaweedFS creates a bucket', () =>
      client.send(new CreateBucketCommand({ Bucket: bucket })).then(
        () => true,
        () => false,
      ),
    )
  } catch (cause) {
    await stop()
    throw new Error(`SeaweedFS did not start:\n${log}`, { cause })
  } finally {
    client.destroy()
  }
  return { endpoint, ...keys, bucket, stop }
}
