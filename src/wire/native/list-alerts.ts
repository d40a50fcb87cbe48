// LIST_ALERTS returns the pending and firing alerts of the cluster.
//
//   request   empty
//   response  list { text name │ u8 severity │ u8 state │ u8 scope │ text subject │ text message │
//                    text hint │ i64 active ms }

import { readList, writeList } from '../../base/cursor.ts'
import type { Alert } from '../../model/cluster/monitoring.ts'
import { type Message, readChoice } from './message.ts'
import { OPERATION } from './operations.ts'

const SEVERITIES = ['warning', 'critical'] as const
const STATES = ['pending', 'firing'] as const
const SCOPES = ['cluster', 'broker', 'group'] as const
const ALERT_BYTES_MIN = 19

export const listAlerts: Message<object, { readonly alerts: readonly Alert[] }> = {
  operation: OPERATION.LIST_ALERTS,
  writeRequest: () => {},
  readRequest: () => ({}),
  writeResponse: (w, s) => {
    writeList(w, s.alerts, (_, a) => {
      w.text(a.name).u8(SEVERITIES.indexOf(a.severity)).u8(STATES.indexOf(a.state))
      w.u8(SCOPES.indexOf(a.scope)).text(a.subject).text(a.message).text(a.hint).i64(a.activeMs)
    })
  },
  readResponse: (r) => ({
    alerts: readList(r, ALERT_BYTES_MIN, () => ({
      name: r.text(),
      severity: readChoice(r, SEVERITIES, 'alert severity'),
      state: readChoice(r, STATES, 'alert state'),
      scope: readChoice(r, SCOPES, 'alert scope'),
      subject: r.text(),
      message: r.text(),
      hint: r.text(),
      activeMs: r.i64(),
    })),
  }),
}
