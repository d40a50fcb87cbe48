// `make test-platform`: services that are redeployed all the time, on three brokers that are set up as
// docs/operate/deploy.md says. The procedures come first. The second half of the run must be level.

import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { wholeNumber } from '../../../src/cli/commands/arguments.ts'
import { SYSTEM_TOPICS } from '../../../src/model/topic/system-topics.ts'
import { buildCommit, PREVIOUS_RELEASE } from '../../compat/checkout.ts'
import { topicGrant } from '../../support/access.ts'
import { Deployment } from '../../support/deployment.ts'
import { numbers } from '../../support/groups/records.ts'
import { LocalCluster } from '../../support/local-cluster.ts'
import { pause, secondsSince, within } from '../../support/time.ts'
import { Project, run } from '../package/project.ts'
import { AlertWatcher } from './alerts.ts'
import { CpuWaits } from './cpu-waits.ts'
import { inputOf, outputOf, PARTITIONS, ROLES } from './flows.ts'
import { type Platform, PROCEDURES } from './procedures.ts'
import { Services } from './services.ts'
import { lowestUsage } from './usage.ts'

const RETENTION_PERIODS = 6
/** A consumer must outlast a procedure and its redeployment. */
const RETENTION_MS_MIN = 120_000
const BACKUPS_PER_RETENTION = 5
/**
 * A backup rolls every segment. If it came just after a roll by age, its exact time would decide
 * whether the segments between the two are packed or have files, and thus how many files are open.
 */
const SEGMENTS_PER_RETENTION = 8
const LEVEL_PERIODS = 3
/** From the first to the last of those periods. What is never freed grows by two thirds. */
const GROWTH_MAX = 1.15
/** Each send causes a transaction, so a small machine sends fewer and larger batches. */
const SENDS_PER_CPU_SECOND = 5
const CATCH_UP_MS = 300_000
const VIOLATIONS_SHOWN = 50

const options = new Command('test-platform')
  .option('--minutes <n>', 'the least length of the run', wholeNumber(1), 60)
  .option('--services <n>', 'a multiple of 4', wholeNumber(16), 80)
  .option(
    '--rate <n>',
    'records per second from all sources; the relays write as many',
    wholeNumber(1),
    250,
  )
  .option('--package <dir>', 'a built checkout to use, instead of installing this one')
  .parse()
  .opts<{ minutes: number; services: number; rate: number; package?: string }>()
const flows = numbers(Math.ceil(options.services / ROLES.length))
const periodMs = (options.minutes * 60_000) / RETENTION_PERIODS
const retentionMs = Math.max(RETENTION_MS_MIN, periodMs)
let violations = 0

function print(line: string): void {
  process.stdout.write(`${secondsSince(0)} s: ${line}\n`)
}

function violation(what: string): void {
  if (violations++ < VIOLATIONS_SHOWN) print(`VIOLATION: ${what}`)
}

async function install(project: Project): Promise<string> {
  const tarball = await run('.', 'npm', 'pack', '--silent', '--pack-destination', project.dir)
  await project.run('npm', 'install', '--no-audit', '--no-fund', `./${tarball.trim()}`)
  return join(project.dir, 'node_modules/eastguard')
}

async function createTopics(cluster: LocalCluster): Promise<void> {
  await using client = cluster.connect()
  const segmentMs = retentionMs / SEGMENTS_PER_RETENTION
  const policy = { partitions: PARTITIONS, retentionMs, segmentMs }
  for (const flow of flows) {
    await client
      .admin()
      .createTopic(inputOf(flow), { policy: { ...policy, deduplicationWindowMs: retentionMs } })
    await client.admin().createTopic(outputOf(flow), { policy })
  }
}

async function checkLevel({ cluster, storeUrl }: Platform): Promise<void> {
  const periods: Map<string, number>[] = []
  while (periods.length < LEVEL_PERIODS) {
    const usage = await lowestUsage(cluster, storeUrl, retentionMs)
    print(Array.from(usage, ([name, value]) => `${value} ${name}`).join(', '))
    periods.push(usage)
  }
  for (const [name, first] of periods[0] ?? [])
    if (!(Number(periods.at(-1)?.get(name)) < GROWTH_MAX * first))
      violation(`${name} did not level off`)
}

async function play(platform: Platform): Promise<void> {
  const { services, cluster } = platform
  const levelFromMs = Date.now() + (RETENTION_PERIODS - LEVEL_PERIODS) * periodMs
  await using client = cluster.connect()
  using cpuWaits = new CpuWaits(cluster.brokers)
  await using alerts = new AlertWatcher(client, cpuWaits, { print, violation })
  await within(CATCH_UP_MS, 'records pass through every flow', () =>
    services.histories.every((history) => history.partitionsRead === PARTITIONS),
  )
  await client.access().grant(
    'admin',
    SYSTEM_TOPICS.map((topic) => topicGrant('reshape', topic)),
  )
  for (const topic of SYSTEM_TOPICS)
    await client
      .admin()
      .alterTopic(topic, { retentionMs: retentionMs / 2, segmentMs: retentionMs / 2 })
  for (const [name, procedure] of Object.entries(PROCEDURES)) {
    await pause(periodMs / 10)
    print(name)
    const fired = await alerts.during(procedure.alerts, async () => {
      await procedure.run(platform)
      await pause(periodMs / 10)
    })
    print(`done; alerts: ${fired.join(', ') || 'none'}`)
    if (procedure.raises !== undefined && !fired.includes(procedure.raises))
      violation(`${procedure.raises} did not fire`)
  }
  print('steady state')
  await pause(Math.max(retentionMs, levelFromMs - Date.now()))
  await checkLevel(platform)
  await services.stop(['source'])
  await within(CATCH_UP_MS, 'the consumers catch up', () =>
    services.histories.every((history) => history.unhandled().length === 0),
  ).catch((error: unknown) => violation(String(error)))
  await services.stop(ROLES)
  for (const [flow, history] of services.histories.entries())
    for (const what of history.violations()) violation(`flow ${flow}: ${what}`)
  for (const broker of cluster.brokers) await broker.ready()
  const records = services.histories.reduce((sum, { size }) => sum + size, 0)
  print(`${records} records, ${services.deployments} processes, ${violations} violations`)
}

async function main(): Promise<void> {
  using project = new Project()
  const packageDir =
    options.package === undefined ? await install(project) : resolve(options.package)
  const groups = ROLES.map((role) => `${role}-*`)
  const deployment = new Deployment({
    topics: ['orders-*', 'settled-*'],
    groups,
    transactionalIds: ['relay-*'],
  })
  const cluster = await LocalCluster.form({
    deployment,
    brokers: 3,
    kafka: true,
    program: join(buildCommit(PREVIOUS_RELEASE.commit), 'build/bin/eastguard.js'),
    flags: [
      '--upgrade-finalization=manual',
      `--backup-interval-ms=${retentionMs / BACKUPS_PER_RETENTION}ms`,
      `--object-store-delete-delay-ms=${retentionMs / BACKUPS_PER_RETENTION}ms`,
      '--wal-file-bytes=16MiB',
      ...['offsets-retention', 'producer-id-expiry', 'transactional-id-expiry'].map(
        (key) => `--${key}-ms=${retentionMs}`,
      ),
    ],
  })
  try {
    await createTopics(cluster)
    const kafkaBrokers = cluster.brokers.map(({ place, kafkaPort }) => `${place.host}:${kafkaPort}`)
    const batchRecords = Math.ceil(options.rate / (SENDS_PER_CPU_SECOND * availableParallelism()))
    const intervalMs = (1000 * flows.length * batchRecords) / options.rate
    using services = new Services(
      flows,
      { packageDir, seeds: cluster.seeds, kafkaBrokers, intervalMs, batchRecords },
      violation,
    )
    const storeUrl = deployment.config.object_store_url
    await play({ cluster, storeUrl, packageDir, retentionMs, services, violation })
  } catch (error) {
    violation(`the run could not go on: ${String(error)}`)
  } finally {
    if (violations > 0) print(cluster.logs(4000).join('\n'))
    await cluster.close()
  }
}

await main()
process.exit(violations > 0 ? 1 : 0)
