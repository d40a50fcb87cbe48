// The notices about records that the record browser may have missed.

import type { VNode } from 'preact'
import { groupBy } from '../../base/collections/maps.ts'
import type { ApiSearchGaps } from '../../model/http-api.ts'
import { count, sentence } from '../format.ts'

/** Such as `partitions 0–3, 7`. */
function partitionsText(items: readonly { readonly partition: number }[]): string {
  const numbers = [...new Set(items.map(({ partition }) => partition))].sort((a, b) => a - b)
  const runs = groupBy(numbers.entries(), ([i, number]) => number - i)
  const texts = Array.from(runs.values(), (run) =>
    run.length === 1 ? `${run[0][1]}` : `${run[0][1]}–${run.at(-1)?.[1]}`,
  )
  return `${numbers.length === 1 ? 'partition' : 'partitions'} ${texts.join(', ')}`
}

export function Gaps({ gaps, isSearch }: { gaps: ApiSearchGaps; isSearch: boolean }): VNode {
  const { unsearched = [], openTransactions, lost = [], undecoded } = gaps
  return (
    <>
      {unsearched[0] !== undefined && (
        <p class="notice warn">
          Not searched: {partitionsText(unsearched)}. {sentence(unsearched[0].error.message)}
        </p>
      )}
      {openTransactions !== undefined && (
        <p class="notice muted">
          An open transaction holds back newer records until it ends, in{' '}
          {partitionsText(openTransactions)}.
        </p>
      )}
      {lost.length > 0 && (
        <p class="notice warn">
          Offsets are lost between these records, in {partitionsText(lost)}.
        </p>
      )}
      {undecoded !== undefined && (
        <p class="notice warn">
          {count(undecoded.count)} of the scanned records could not be decoded
          {isSearch ? ', so the search may have missed them' : ''}. One reason: {undecoded.reason}.
        </p>
      )}
    </>
  )
}
