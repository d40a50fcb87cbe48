// What an operator is told by `eg-cli`, with every broker as a seed.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { BrokerInfo } from '../../../../src/client/api.ts'
import { loginAs } from '../../../support/deployment.ts'

const EG_CLI = fileURLToPath(new URL('../../../../bin/eg-cli.js', import.meta.url))

interface Output {
  readonly isSuccess: boolean
  readonly text: string
}

/** The same list, beginning with another element. */
export function rotated(seeds: readonly string[], by: number): readonly string[] {
  return seeds.map((_, i) => seeds[(i + by) % seeds.length] as string)
}

/** Runs the command with each broker as the first seed, and prints the different outputs. */
export async function askEach(
  seeds: readonly string[],
  ...words: readonly string[]
): Promise<readonly Output[]> {
  const outputs = await Promise.all(seeds.map((_, i) => egCli(rotated(seeds, i), words)))
  for (const text of new Set(outputs.map((output) => output.text))) {
    const at = outputs.flatMap((output, i) => (output.text === text ? `broker-${i + 1}` : []))
    console.log(`eg-cli ${words.join(' ')}, at ${at.join(', ')}:\n${text.replace(/^/gm, '  ')}`)
  }
  return outputs
}

function egCli(seeds: readonly string[], words: readonly string[]): Promise<Output> {
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [EG_CLI, ...words, '--seeds', seeds.join(',')],
      { env: loginAs('admin').env },
      (error, out, err) => resolve({ isSuccess: error === null, text: `${out}${err}`.trim() }),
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
