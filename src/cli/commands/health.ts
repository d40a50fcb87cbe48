// `eg-cli health`: lists the cluster's alerts and fails if one is firing.

import type { Command } from 'commander'
import { unitAmong } from '../../model/cluster/servers.ts'
import type { CommandContext } from '../context.ts'
import { plural } from '../output.ts'
import { ifAvailable } from './broker-survey.ts'
import { marginFields, marginIfAvailable, marginLine } from './margin.ts'
import { movesIfAvailable, progressLine, shortfallLine } from './moves.ts'
import { refusedCertificates } from './refused-certificates.ts'
import { describeBrokers } from './servers.ts'
import { noteHeldUpgrade } from './upgrade.ts'

export function addHealthCommand(program: Command, context: () => CommandContext): void {
  program
    .command('health')
    .description('list alerts and what the cluster can lose; exit with 1 if one is firing')
    .action(() => health(context()))
}

async function health(context: CommandContext): Promise<void> {
  const { out, client, call } = context
  const [reported, margin, refused, moves] = await Promise.all([
    client.admin().listAlerts(call),
    marginIfAvailable(context),
    refusedCertificates(context),
    movesIfAvailable(context),
  ])
  const alerts = [...refused, ...reported]
  const firing = alerts.filter(({ state }) => state === 'firing').length
  if (out.json) {
    await out.document({
      healthy: firing === 0,
      margin: marginFields(margin),
      shortfalls:
        moves?.shortfalls.map(({ serverId, bytes }) => ({ server_id: serverId, bytes })) ?? null,
      alerts: alerts.map(({ activeMs, ...alert }) => ({ ...alert, active_ms: activeMs })),
    })
  } else if (alerts.length === 0) {
    await out.line('healthy: no alerts')
  } else {
    await out.table(
      ['alert', 'state', 'severity', 'for', 'details'],
      alerts.map((a) => [a.name, a.state, a.severity, age(a.activeMs), a.message]),
    )
    // This alert is pending throughout a drain, which needs no remedy while it advances.
    const isAdvancing = (moves?.bytesPerSecond ?? 0) > 0
    const faults = alerts.filter(
      (a) => !(isAdvancing && a.name === 'DrainStalled' && a.state === 'pending'),
    )
    for (const hint of new Set(faults.map((a) => `${a.name}: ${a.hint}`))) out.note(hint)
    const progress = progressLine(moves)
    if (progress !== undefined) out.note(progress)
  }
  if (!out.json && margin !== undefined) {
    const brokers = await ifAvailable(describeBrokers(context))
    await out.line(marginLine(margin, unitAmong(brokers ?? [])))
    const shortfall = shortfallLine(moves, brokers ?? [])
    if (shortfall !== undefined) out.note(shortfall)
  }
  if (!out.json) await noteHeldUpgrade(context)
  if (firing > 0) throw new Error(`${plural(firing, 'alert')} firing; see docs/operate/alerts.md`)
}

function age(ms: number): string {
  if (ms < 120_000) return `${Math.floor(ms / 1000)} s`
  return ms < 7_200_000 ? `${Math.floor(ms / 60_000)} min` : `${Math.floor(ms / 3_600_000)} h`
}
