// What an operator is told by `eg-cli`, with every broker as a seed.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { BrokerInfo } from '../../../../src/client/api.ts'

const EG_CLI = fileURLToPath(new URL('../../../../bin/eg-cli.js', import.meta.url))

interface Output {
  readonly isSuccess: boolean
  readonly text: string
}

/** Also prints the command and its output. */
export function egCli(seeds: readonly string[], ...words: readonly string[]): Promise<Output> {
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [EG_CLI, ...words, '--seeds', seeds.join(',')],
      (error, out, err) => {
        const text = `${out}${err}`.trim()
        const code = error === null ? 0 : error.code
        console.log(`eg-cli ${words.join(' ')} exits with ${code}:\n${text.replace(/^/gm, '  ')}`)
        resolve({ isSuccess: error === null, text })
      },
    )
  })
}

/** Whether one line names a broker of each list, by its name, its number or its zone. */
export function namesAll(text: string, lists: readonly (readonly BrokerInfo[])[]): boolean {
  const patternOf = ({ displayName, nodeNumber, rackLabel }: BrokerInfo): RegExp => {
    const zone = rackLabel === '' ? '' : `|\\bzones? (\\w+ and )?${rackLabel}\\b`
    return new RegExp(
      `${displayName}\\b|\\b(broker|node)s? (\\d+(,| and) )*${nodeNumber}\\b${zone}`,
    )
  }
  return text
    .split('\n')
    .some((line) => lists.every((list) => list.some((broker) => patternOf(broker).test(line))))
}
