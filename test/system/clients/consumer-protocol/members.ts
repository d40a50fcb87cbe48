// The programs that run one member of a group. Each takes the arguments
//
//   BROKERS PATTERN GROUP MODE
//
// commits automatically, and closes when its input ends. It prints one line for each record and for
// each partition in a rebalance callback:
//
//   MICROSECONDS assigned|revoked|lost|record TOPIC:PARTITION [VALUE]
//
// A revocation takes longer than a heartbeat interval and is printed at its end, so that a partition
// that is given away too early has two owners in the output.

import { type CommandLine, go, javaConsumer, python } from '../install.ts'

/** The first two use the classic protocol. */
export type Mode = 'eager' | 'cooperative' | 'consumer'

export interface Client {
  readonly part: string
  readonly name: string
  /** Its cooperative assignor adds data to the assignments, which prevents a conversion. */
  readonly addsAssignorData?: true
  /** Installs the client, if necessary. */
  command(...args: string[]): CommandLine
}

export const CLIENTS: readonly Client[] = [
  { part: 'java-groups', name: 'Java', command: (...args) => javaConsumer('Member', ...args) },
  {
    part: 'python-groups',
    name: 'librdkafka',
    command: (...args) => python('member', ...args),
    addsAssignorData: true,
  },
  { part: 'go-groups', name: 'franz-go', command: (...args) => go('member', ...args) },
]
