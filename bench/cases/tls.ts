// tls: produce throughput with TLS, against plaintext in the same run. With several brokers the
// topic is replicated, and the TLS run also has a cluster key.
// auth: the same with auth required, against TLS alone.

import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { KEYS } from '../../src/app/config/keys.ts'
import { EastGuard } from '../../src/index.ts'
import { startCluster } from '../../src/testing.ts'
import { issue, writeCertificate } from '../../test/support/certificates.ts'
import { type Load, type LoadResult, run } from '../load.ts'
import { openSegments } from '../replicas.ts'
import { latencies, type Result } from '../report.ts'
import { HELLO_FRAME, makeBatch, makeProduceFrame } from '../workload.ts'

const WORKLOADS = [
  { name: '64 KiB batches', batch: makeBatch(62, 1024), connections: 1, inFlight: 16 },
  { name: '100 B records', batch: makeBatch(1, 100), connections: 8, inFlight: 256 },
] as const

interface Setup {
  readonly brokers: number
  readonly seconds: number
  readonly config?: Readonly<Record<string, string>>
  readonly ca?: string
  readonly certificate?: Load['certificate']
}

export function tls(parent: string, seconds: number, brokers: number): Promise<Result[]> {
  return compare('tls', parent, seconds, brokers)
}

export function auth(parent: string, seconds: number, brokers: number): Promise<Result[]> {
  return compare('auth', parent, seconds, brokers)
}

/** The clients log in as admin, by certificate. */
async function withAuth(
  dir: string,
  setup: Setup,
  issuer: Awaited<ReturnType<typeof issue>>,
): Promise<Setup> {
  const files = { tls_ca_file: join(dir, 'client-ca'), admin_password_file: join(dir, 'password') }
  await writeFile(files.tls_ca_file, issuer.cert)
  await writeFile(files.admin_password_file, 'the password of the benchmark')
  const { cert, key } = await issue({ name: 'admin', issuer })
  const config = { ...setup.config, ...files, auth: 'required', tls_client_auth: 'required' }
  return { ...setup, config, certificate: { cert, key } }
}

async function compare(
  name: 'tls' | 'auth',
  parent: string,
  seconds: number,
  brokers: number,
): Promise<Result[]> {
  const dir = await mkdtemp(join(resolve(parent), 'bench-tls-'))
  const tmp = process.env['TMPDIR']
  // startCluster keeps its data in the temporary directory.
  process.env['TMPDIR'] = dir
  try {
    const issuer = await issue({ name: 'benchmark CA' })
    const files = writeCertificate(
      dir,
      await issue({ name: 'broker', issuer, hosts: ['127.0.0.1'] }),
    )
    const config = { ...files, cluster_key: 'the key of the benchmark' }
    const encrypted = { brokers, seconds, config, ca: issuer.cert }
    const results: Result[] = []
    for (const workload of WORKLOADS) {
      const plain = await measure(workload, name === 'tls' ? { brokers, seconds } : encrypted)
      const secure = await measure(
        workload,
        name === 'tls' ? encrypted : await withAuth(dir, encrypted, issuer),
      )
      results.push({
        name,
        case: `${workload.name}, brokers: ${brokers}; the limit is ${name === 'tls' ? 'plaintext' : 'TLS alone'}`,
        unit: 'acks/s',
        value: secure.perSecond,
        limit: plain.perSecond,
        ratio: secure.perSecond / plain.perSecond,
        ...latencies(secure.latency),
        errors: plain.errors + secure.errors,
      })
    }
    return results
  } finally {
    if (tmp === undefined) delete process.env['TMPDIR']
    else process.env['TMPDIR'] = tmp
    await rm(dir, { recursive: true, force: true })
  }
}

async function measure(
  { batch, connections, inFlight }: (typeof WORKLOADS)[number],
  { brokers, seconds, config, ca, certificate }: Setup,
): Promise<LoadResult> {
  const options = { tls: ca !== undefined && { ca, ...certificate } }
  const cluster = await startCluster({
    brokers,
    client: options,
    config: { ...config, wal_file_bytes: KEYS.wal_file_bytes.default },
  })
  const client = new EastGuard({ ...options, seeds: cluster.seeds })
  try {
    const admin = client.admin()
    const policy = { partitions: 1, replicationFactor: Math.min(brokers, 3) }
    const { topicId } = await admin.createTopic('bench', { policy })
    await client.producer().send({ topic: 'bench', value: 'waits for a leader' })
    const leader = async (): Promise<number> => {
      const nodeId = openSegments(await admin.describeTopic('bench'))[0]?.replicas[0]
      const found = (await admin.describeCluster()).brokers.find((one) => one.nodeId === nodeId)
      return found?.clientPort ?? cluster.broker(0).port
    }
    const frame = makeProduceFrame(topicId, batch)
    return await run({
      port: await leader(),
      leader,
      ca,
      certificate,
      hello: HELLO_FRAME,
      frame,
      connections,
      inFlight,
      seconds,
      warmupSeconds: 2,
    })
  } finally {
    await client.close()
    await cluster.stop()
  }
}
