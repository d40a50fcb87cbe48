// NestJS classes without decorator syntax, which this project's compiler settings do not allow.

import { Controller, Module, type ModuleMetadata, type Scope, type Type } from '@nestjs/common'
import { Ctx, Payload } from '@nestjs/microservices'
import type { EastGuardContext } from '../../src/nestjs.ts'

type Handler = (payload: never, context: EastGuardContext) => unknown

/** A controller with one method, which gets `@Payload()` and `@Ctx()`. */
export function controller(
  decorators: MethodDecorator | readonly MethodDecorator[],
  handler: Handler,
  scope?: Scope,
): Type {
  class Handlers {
    handle(payload: never, context: EastGuardContext): unknown {
      return handler(payload, context)
    }
  }
  const { prototype } = Handlers
  Reflect.defineMetadata('design:paramtypes', [Object, Object], prototype, 'handle')
  Payload()(prototype, 'handle', 0)
  Ctx()(prototype, 'handle', 1)
  const descriptor = Object.getOwnPropertyDescriptor(prototype, 'handle') as PropertyDescriptor
  for (const decorate of [decorators].flat()) decorate(prototype, 'handle', descriptor)
  Controller(scope === undefined ? {} : { scope })(Handlers)
  return Handlers
}

export function moduleOf(metadata: ModuleMetadata): Type {
  class App {
    readonly metadata = metadata
  }
  Module(metadata)(App)
  return App
}
