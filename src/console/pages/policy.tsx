// A topic's policy, and the dialog that changes a key.

import type { VNode } from 'preact'
import type { ApiAltered, ApiTopic } from '../../model/http-api.ts'
import { POLICY_ROWS, type PolicyKey } from '../../model/topic/policy.ts'
import { changePath, get, patch, pathOf } from '../api.ts'
import { Action, type Plan } from '../ui/action.tsx'
import { Badge, Card } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { impactText, Unread } from './impact.tsx'
import { EXAMPLES, helpOf, requireUnit, valueText, whyIdle } from './policy-values.ts'
import { findRemovals, undoText } from './removals.tsx'
import { type TopicProps, typedIfCritical } from './topic-actions.tsx'

/** A key belongs to the first section that matches it. */
const SECTIONS = Object.entries({
  Retention: /^cleanup|^retention|^protection/,
  Compaction: /compaction|cleanable|^delete_retention/,
  Durability: /replica|acks|idempotence|deduplication|transactions|tier|producer/,
  'Partitions and ranges': /partitions|range|split|merge|leader/,
  Segments: /^segment/,
  Records: /./,
})

async function planChange(name: string, row: PolicyKey, text: string): Promise<Plan> {
  requireUnit(row.type, text)
  const path = pathOf('topics', name)
  const policy = { [row.name]: text.trim() }
  const [before, after] = await Promise.all([
    get<ApiTopic>(path),
    patch<ApiAltered>(path, { policy, dryRun: true }),
  ])
  const changed = POLICY_ROWS.filter((each) => valueText(each, before) !== valueText(each, after))
  if (changed.length === 0) return { summary: <p>{row.name} already has this value.</p> }
  const { risks, canRemoveRecords, impact, basis } = after.preview as NonNullable<
    ApiAltered['preview']
  >
  const isRisky = canRemoveRecords || risks.length > 0
  const idle = whyIdle(row, after)
  const warnings = [
    ...risks,
    canRemoveRecords && undoText(await findRemovals(name)),
    idle && `This has no effect while ${idle}.`,
    before.tier !== 'critical' &&
      after.tier === 'critical' &&
      'With authentication, only a grant that names this topic will allow writing to it or changing it back. Grant that first.',
  ].filter((warning) => warning !== false)
  return {
    summary: (
      <>
        <p>
          Change the policy of <strong>{name}</strong>?
        </p>
        <Table
          rows={changed}
          columns={{
            Key: (each) => <code>{each.name}</code>,
            Now: (each) => valueText(each, before) || 'not set',
            New: (each) => <strong>{valueText(each, after)}</strong>,
          }}
        />
        {canRemoveRecords && (
          <p>
            {impact
              ? `As of now, this would remove ${impactText(impact)}.`
              : 'The records that this would remove could not be counted.'}
          </p>
        )}
        {canRemoveRecords && <Unread impact={impact} />}
        {warnings.map((warning) => (
          <p key={warning} class="notice warn">
            {warning}
          </p>
        ))}
      </>
    ),
    danger: isRisky ? 'Change policy' : undefined,
    typed: isRisky ? name : typedIfCritical(before),
    apply: () =>
      patch(changePath(before), { policy, previewed: { basis } }).then(
        () => `${row.name} is now ${valueText(row, after)}.`,
      ),
  }
}

function Help({ row }: { row: PolicyKey }): VNode {
  const parts = helpOf(row).split('`')
  return (
    <span class="muted">
      {parts.map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>))}
    </span>
  )
}

function ValueField({ row, value }: { row: PolicyKey; value: string }): VNode {
  if ('choices' in row) {
    return (
      <label>
        Value
        <select name="value">
          {row.choices.map((choice) => (
            <option key={choice} selected={choice === value}>
              {choice}
            </option>
          ))}
        </select>
      </label>
    )
  }
  const example = EXAMPLES[row.type]
  const unlimited =
    'unlimited' in row && `, or ${row.unlimited === 'never' ? 'never' : 'unlimited'}`
  return (
    <label>
      Value{example && `, such as ${example}`}
      {unlimited}
      <input name="value" defaultValue={value} autocomplete="off" required />
    </label>
  )
}

function Edit({ topic, denied, row }: TopicProps & { row: PolicyKey }): VNode {
  if (row.changes !== undefined)
    return <span class="muted">{row.changes === 'no' ? 'fixed' : ''}</span>
  return (
    <Action
      title={`Edit ${row.name}`}
      label="Edit"
      tone="small"
      blocked={denied.reshape}
      review={(field) => planChange(topic.name, row, field('value'))}
    >
      <p>
        <Help row={row} />
      </p>
      <ValueField row={row} value={valueText(row, topic)} />
    </Action>
  )
}

function Value({ topic, row }: { topic: ApiTopic; row: PolicyKey }): VNode {
  const text = valueText(row, topic) || 'not set'
  const idle = whyIdle(row, topic)
  if (!idle) return <strong>{text}</strong>
  return (
    <span class="muted" title={`No effect while ${idle}`}>
      {text} <Badge tone="muted">no effect</Badge>
    </span>
  )
}

export function Policy(props: TopicProps): VNode {
  const sectionOf = ({ name }: PolicyKey): unknown =>
    SECTIONS.find(([, pattern]) => pattern.test(name))?.[0]
  return (
    <div class="policy stack">
      {SECTIONS.map(([title]) => (
        <Card key={title} title={title}>
          <Table
            rows={POLICY_ROWS.filter((row) => sectionOf(row) === title)}
            keyOf={({ name }) => name}
            wide={['Key']}
            columns={{
              Key: (row) => (
                <>
                  <code>{row.name}</code>
                  <small>
                    <Help row={row} />
                  </small>
                </>
              ),
              Value: (row) => <Value topic={props.topic} row={row} />,
              Actions: (row) => <Edit {...props} row={row} />,
            }}
          />
        </Card>
      ))}
    </div>
  )
}
