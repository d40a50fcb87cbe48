// `eg-cli scrub`: verifies stored segments on every broker and reports damage and repairs.

import type { Command } from 'commander'
import { EastGuardError } from '../../base/errors.ts'
import type { BrokerScrub, ScrubReport } from '../../client/admin/scrub-api.ts'
import { OBJECT_PROBLEM, type ScrubCounts, type ScrubFinding } from '../../model/segment/scrub.ts'
import type { CommandContext } from '../context.ts'
import { type Json, type Output, type Progress, plural, showBytesCount } from '../output.ts'
import { ifAvailable } from './broker-survey.ts'

export function addScrubCommand(program: Command, context: () => CommandContext): void {
  program
    .command('scrub')
    .description('verify stored segments and repair damaged copies from healthy replicas')
    .argument('[topic]', 'default: all topics')
    .action((topic: string | undefined) => scrub(context(), topic))
}

async function scrub({ out, client, call }: CommandContext, topic?: string): Promise<void> {
  let bar: Progress | undefined
  let total = 0
  const onProgress = (now: ScrubReport): void => {
    if (now.segmentsTotal !== total) {
      total = now.segmentsTotal
      bar?.stop()
      bar = out.progress(total, 'segment copies')
    }
    const bytes = `${showBytesCount(now.bytesRead)} of ${showBytesCount(now.bytesTotal)}`
    bar?.update(now.segmentsDone, `${bytes}, ${now.damaged} damaged, ${now.repaired} repaired`)
  }
  const report = await client
    .admin()
    .scrub(topic, { ...call, onProgress })
    .finally(() => bar?.stop())
  if (out.json) await out.document(reportJson(topic, report))
  else await showReport(out, report)
  if (report.healthy) return
  // Unlike describeCluster, the alerts come from each broker itself.
  const alerts = (await ifAvailable(client.admin().listAlerts(call))) ?? []
  const full = alerts.filter(
    ({ name, message }) => name === 'DiskFilling' && message.endsWith('is full'),
  )
  throw failureOf(
    report,
    full.map(({ subject }) => Number(subject)),
  )
}

async function showReport(out: Output, report: ScrubReport): Promise<void> {
  const { brokers, damaged, repaired, unchecked } = report
  await out.table(
    ['broker', 'segments', 'read', 'damaged', 'repaired', 'status'],
    brokers.map((broker) => [
      broker.nodeNumber,
      broker.segmentsDone,
      showBytesCount(broker.bytesRead),
      broker.damaged,
      broker.repaired,
      broker.error ?? broker.phase,
    ]),
  )
  let unlisted = damaged + unchecked
  for (const { nodeNumber, findings } of brokers) {
    unlisted -= findings.length
    for (const { topic, range, segment, outcome, problem } of findings) {
      await out.line(
        `${outcome}: broker ${nodeNumber}, ${topic}, range ${range}, segment ${segment}`,
      )
      await out.line(`  ${problem}`)
    }
  }
  if (unlisted > 0) await out.line(`${unlisted} more not shown; see the broker logs`)
  const checked = copies(report.segmentsDone - unchecked)
  await out.line(`checked ${checked}: ${damaged} damaged, ${repaired} repaired`)
}

function copies(count: number): string {
  return plural(count, 'segment copy', 'segment copies')
}

function objectsWith({ findings }: BrokerScrub, outcome: ScrubFinding['outcome']): number {
  return findings.filter((one) => one.outcome === outcome && one.problem.startsWith(OBJECT_PROBLEM))
    .length
}

/** A broker with a full disk cannot store the healthy copy, however many there are. */
function repairHint({ brokers }: ScrubReport, full: readonly number[]): string {
  const affected = brokers.filter((broker) => {
    const listed = Math.min(broker.damaged - broker.repaired, broker.findings.length || Infinity)
    return listed > objectsWith(broker, 'unrepaired')
  })
  const waiting = affected.filter(({ nodeNumber }) => full.includes(nodeNumber))
  const hints = waiting.map(
    ({ nodeNumber }) =>
      `the disk of broker ${nodeNumber} is full: free space on it, then scrub again`,
  )
  if (waiting.length < affected.length) {
    hints.push(
      "start any replica that is down; for a topic with one replica, stop the broker and run 'eastguard repair <data_dir>'; for a range that stays unavailable, see 'force-end --help'",
    )
  }
  if (brokers.some((broker) => objectsWith(broker, 'unrepaired') > 0))
    hints.push('put the damaged objects back: see docs/operate/object-storage.md#damage')
  return hints.join('; ')
}

function failureOf(report: ScrubReport, full: readonly number[]): EastGuardError {
  const { brokers, damaged, repaired, unchecked } = report
  if (damaged > repaired) {
    return new EastGuardError('DAMAGED', `${copies(damaged - repaired)} could not be repaired`, {
      hint: repairHint(report, full),
    })
  }
  if (unchecked > 0) {
    return new EastGuardError('NOT_READY', `${copies(unchecked)} could not be checked`, {
      hint: brokers.some((broker) => objectsWith(broker, 'unchecked') > 0)
        ? 'scrub again when the brokers can reach the object store'
        : 'check file permissions and the open file limit, then scrub again',
    })
  }
  const missing = plural(brokers.filter(({ error }) => error !== undefined).length, 'broker')
  return new EastGuardError('CONNECTION_FAILED', `${missing} did not finish the scrub`, {
    hint: 'describe-cluster shows which brokers are missing',
  })
}

function countsJson(counts: ScrubCounts): { readonly [key: string]: Json } {
  const { segmentsDone, bytesRead, damaged, repaired, unchecked } = counts
  return { segments: segmentsDone, bytes: bytesRead, damaged, repaired, unchecked }
}

function reportJson(topic: string | undefined, report: ScrubReport): Json {
  return {
    topic: topic ?? null,
    healthy: report.healthy,
    ...countsJson(report),
    brokers: report.brokers.map((broker) => ({
      node_id: broker.nodeId,
      node_number: broker.nodeNumber,
      ...countsJson(broker),
      error: broker.error ?? null,
      findings: broker.findings.map((finding) => ({ ...finding })),
    })),
  }
}
