// tls: produce throughput with TLS, against plaintext in the same run. With several brokers the
// topic is replicated, and the TLS run also has a cluster key.

import { mkdtemp, rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { KEYS } from '../../src/app/config/keys.ts'
import { EastGuard } from '../../src/index.ts'
import { startCluster } from '../../src/testing.ts'
import { issue, writeCertificate } from '../../test/support/certificates.ts'
import { type LoadResult, run } from '../load.ts'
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
}

export async function tls(parent: string, seconds: number, brokers: number): Promise<Result[]> {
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
    const results: Result[] = []
    for (const workload of WORKLOADS) {
      const plain = await measure(workload, { brokers, seconds })
      const secure = await measure(workload, { brokers, seconds, config, ca: issuer.cert })
      results.push({
        name: 'tls',
        case: `${workload.name}, brokers: ${brokers}; the limit is plaintext`,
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
  { brokers, seconds, config, ca }: Setup,
): Promise<LoadResult> {
  const options = { tls: ca !== undefined && { ca } }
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
