import { BaseRpcContext } from '@nestjs/microservices'
import type { ConsumerRecord } from '../../client/api.ts'
import type { RunContext } from '../../client/run/api.ts'

type Arguments = [record: ConsumerRecord<unknown, unknown>, call: RunContext, isEvent: boolean]

/** The context that a handler receives through `@Ctx()`. */
export class EastGuardContext extends BaseRpcContext<Arguments> {
  /** The topic. */
  getPattern(): string {
    return this.args[0].topic
  }

  /** The record, whose value is the payload before any pipe. */
  getRecord<Value = unknown>(): ConsumerRecord<Buffer, Value> {
    return this.args[0] as ConsumerRecord<Buffer, Value>
  }

  /** The record's headers as text. They include what a dispatch hook has attached. */
  getMetadata(): Record<string, string> {
    return Object.fromEntries(
      this.args[0].headers.flatMap(({ key, value }) => (value ? [[key, value.toString()]] : [])),
    )
  }

  /** Starts at 1. */
  getAttempt(): number {
    return this.args[1].attempt
  }

  /** A worker's `signal`. A call that has seen it fire is repeated. */
  getSignal(): AbortSignal {
    return this.args[1].signal
  }

  /** False in a `@MessagePattern` handler. */
  isEvent(): boolean {
    return this.args[2]
  }
}
