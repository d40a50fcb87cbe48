// Lets a handler's error reach the worker. NestJS replaces each error with "Internal server error"
// before a transport sees it, which would hide `RetryAfter`, and leave nothing for `isRetriable` or a
// dead letter. A transport cannot register a filter, and a global one would miss hybrid
// applications, so two methods of NestJS are wrapped. Calls of other transports pass unchanged.

import { inspect } from 'node:util'
import type { ArgumentsHost } from '@nestjs/common'
import { BaseRpcExceptionFilter, RpcException } from '@nestjs/microservices'
import { RpcExceptionsHandler } from '@nestjs/microservices/exceptions/rpc-exceptions-handler.js'
import { defer, isObservable, mergeMap, type Observable, of, throwError } from 'rxjs'
import { isRetryAfter } from '../../client/run/retry-after.ts'
import { EastGuardContext } from './context.ts'

type Method = (
  this: unknown,
  exception: unknown,
  host: ArgumentsHost | undefined,
  ...rest: unknown[]
) => unknown

let isInstalled = false

export function passErrorsToWorkers(): void {
  if (isInstalled) return
  isInstalled = true

  // Runs before the application's filters.
  wrap(RpcExceptionsHandler.prototype, 'handle', (exception, context, proceed) => {
    if (isRetryAfter(exception)) return throwError(() => exception)
    if (!context.isEvent()) return proceed()
    // NestJS gives an object without a message this text, which is all that a dead letter would keep.
    if (exception instanceof RpcException && exception.message === 'Rpc Exception')
      exception.message = inspect(exception.getError(), { breakLength: Infinity })
    return filtered(exception, proceed)
  })

  // Runs if no filter applies, or if one calls `super.catch`.
  wrap(BaseRpcExceptionFilter.prototype, 'catch', (exception, context, proceed) =>
    context.isEvent() || isRetryAfter(exception) ? throwError(() => exception) : proceed(),
  )
}

/** Keeps an error that the filter throws. A filter that returns nothing has not handled the event. */
function filtered(exception: unknown, filter: () => unknown): Observable<unknown> {
  return defer(async () => filter()).pipe(
    mergeMap((result) => {
      if (result === undefined) return throwError(() => exception)
      if (result instanceof Error) return throwError(() => result)
      return isObservable(result) ? result : of(result)
    }),
  )
}

function wrap(
  prototype: object,
  name: string,
  wrapper: (exception: unknown, context: EastGuardContext, proceed: () => unknown) => unknown,
): void {
  const original = Reflect.get(prototype, name) as Method
  const method: Method = function (exception, host, ...rest) {
    const proceed = (): unknown => original.call(this, exception, host, ...rest)
    const context = host?.getArgs?.<unknown[]>().find((each) => each instanceof EastGuardContext)
    return context === undefined ? proceed() : wrapper(exception, context, proceed)
  }
  Reflect.set(prototype, name, method)
}
