// Runs the shell commands of docs/kafka/migration.md as they are written there.

import assert from 'node:assert/strict'
import { type Block, blocksOf } from '../docs/blocks.ts'
import { assertPrinted } from '../docs/shown-output.ts'
import type { Harness, Program } from './harness.ts'
import type { CommandLine } from './install.ts'
import { writeKafkaScripts } from './kafka-scripts.ts'

/** The page's shell blocks, in order. */
const STEPS = [
  'variables',
  'settings',
  'copy',
  'check copy',
  'mark cut-over',
  'copy back',
  'check copy back',
] as const
type Step = (typeof STEPS)[number]

export class Manual {
  private readonly harness: Harness
  private readonly blocks: readonly Block[]
  /** What each step printed when it last ran. */
  private readonly printed = new Map<Step, string>()
  private readonly variables: readonly string[]

  /** `variables` replace the examples in the first block. */
  constructor(harness: Harness, variables: Record<'KAFKA' | 'EASTGUARD' | 'TOPICS', string>) {
    this.harness = harness
    this.blocks = blocksOf('docs/kafka/migration.md').filter(({ language }) => language === 'sh')
    assert.equal(this.blocks.length, STEPS.length)
    const all = { ...variables, PATH: `${harness.dir}:${process.env['PATH']}` }
    this.variables = Object.entries(all).map(([name, value]) => `${name}=${value}`)
    writeKafkaScripts(harness.dir)
  }

  async run(step: Step): Promise<string> {
    const output = await this.harness.output(step, this.shell(this.block(step)))
    console.log(`${step}: ${output}`)
    this.printed.set(step, output)
    return output
  }

  compareOutput(): void {
    for (const [i, step] of STEPS.entries())
      assertPrinted(this.blocks[i]?.output ?? '', this.printed.get(step) ?? '')
  }

  /** The step's last command replaces the shell, so that it gets the signals. */
  start(step: Step): Program {
    console.log(step)
    return this.harness.start(step, this.shell(this.block(step).replace(/.*$/, 'exec $&')))
  }

  private block(step: Step): string {
    return this.blocks[STEPS.indexOf(step)]?.text.trimEnd() ?? ''
  }

  private shell(script: string): CommandLine {
    return ['env', ...this.variables, 'sh', '-ec', `${this.block('settings')}\n${script}`]
  }
}
