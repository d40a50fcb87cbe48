// A transport for NestJS microservices, documented in docs/develop/nestjs.md. NestJS is an optional
// peer dependency, which no other entry point loads.

/// <reference types="node" preserve="true" />

export type * from './app/nestjs/api.ts'
export { EastGuardContext } from './app/nestjs/context.ts'
export { EastGuardProxy } from './app/nestjs/proxy.ts'
export { EastGuardRecord } from './app/nestjs/record.ts'
export { EASTGUARD, EastGuardServer } from './app/nestjs/server.ts'
