// The open transactions.

import type { VNode } from 'preact'
import type { TransactionPhase, TransactionSummary } from '../../model/transaction/types.ts'
import { duration, exactDuration } from '../format.ts'
import { Badge, Header, Note } from '../ui/layout.tsx'
import { List } from '../ui/table.tsx'

type ApiTransaction = Omit<TransactionSummary, 'phase'> & {
  readonly state: TransactionPhase
  readonly ageMs: number
}

export function TransactionsPage(): VNode {
  return (
    <>
      <Header title="Transactions" note="Open transactions, oldest first" />
      <List<ApiTransaction>
        of="open transactions"
        path="transactions"
        keyOf={({ transactionalId }) => transactionalId}
        numeric={['Producer id', 'Epoch', 'Age', 'Time-out']}
        wide={['Transactional id']}
        columns={{
          'Transactional id': ({ transactionalId }) => <code>{transactionalId}</code>,
          State: ({ state, ageMs, timeoutMs }) => (
            <Badge tone={ageMs > timeoutMs ? 'warn' : 'muted'}>{state}</Badge>
          ),
          'Producer id': ({ producerId }) => producerId,
          Epoch: ({ epoch }) => epoch,
          Age: ({ ageMs }) => duration(ageMs),
          'Time-out': ({ timeoutMs }) => exactDuration(timeoutMs),
        }}
        note={(rows) =>
          rows.length > 0 && (
            <Note>
              Readers of committed records wait for an open transaction. To end one before its
              time-out, run <code>eg-cli abort-transaction ID</code>.
            </Note>
          )
        }
      >
        Transactional ids that you may not describe are not listed.
      </List>
    </>
  )
}
