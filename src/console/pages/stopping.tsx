// Whether brokers can be stopped. A drained broker holds no records, but may still vote.

import type { VNode } from 'preact'
import { type Margin, showAfterDrains, showRisks } from '../../model/cluster/margin.ts'
import { unitAmong } from '../../model/cluster/servers.ts'
import type { ApiBroker } from '../../model/http-api.ts'
import { queryOf } from '../api.ts'
import { sentence } from '../format.ts'
import { usePoll } from '../hooks.ts'

const POLL_MS = 5000

interface Props {
  readonly brokers: readonly ApiBroker[]
}

function MarginAfterDrains({ brokers }: Props): VNode | null {
  const { data: margin, error } = usePoll<Margin>('cluster/margin', POLL_MS)
  if (error)
    return <p class="notice warn">It is unknown whether a draining broker is still needed.</p>
  if (margin === undefined) return null
  const unit = unitAmong(brokers)
  const keepsVotes = margin.keptVotes > 0
  return (
    <p class={keepsVotes || !margin.afterDrains.works ? 'notice warn' : 'notice muted'}>
      {sentence(showAfterDrains(margin, unit))}{' '}
      {keepsVotes && `Check a ${unit}'s page before you stop it, or remove it, or add a ${unit}.`}
    </p>
  )
}

/** Shows nothing unless a broker is draining. */
export function AfterDrains({ brokers }: Props): VNode | null {
  return brokers.some(({ role }) => role === 'draining') ? (
    <MarginAfterDrains brokers={brokers} />
  ) : null
}

/** The answer of `eg-cli can-stop`. */
export function CanStop({ broker, brokers }: Props & { broker: ApiBroker }): VNode | null {
  const { data, error } = usePoll<Margin>(
    `cluster/margin?${queryOf({ stopping: broker.nodeId })}`,
    POLL_MS,
  )
  const subject = `this ${unitAmong(brokers)}`
  if (error) return <p class="notice warn">It is unknown whether {subject} can be stopped.</p>
  if (data === undefined) return null
  if (data.risks.length === 0)
    return <p class="notice muted">The cluster keeps working if you stop {subject} and no other.</p>
  return (
    <p class="notice warn">
      Do not stop {subject}: {showRisks(data.risks)}.
    </p>
  )
}
