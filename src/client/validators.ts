// Calls the validators of Standard Schema libraries, and objects with a `parse` method.

import { EastGuardError } from '../base/errors.ts'
import { describeIssues, type Issue } from './schema-issues.ts'

/** A validator by the Standard Schema specification, as in Zod, Valibot and ArkType. */
export interface StandardSchema<T, Input = unknown> {
  readonly '~standard': {
    readonly validate: (value: unknown) => Validation<T> | Promise<Validation<T>>
    readonly types?: { readonly input?: Input; readonly output: T } | undefined
  }
}

export type Validation<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly Issue[] }

interface Parser<T> {
  parse(value: unknown): T
  parseAsync?(value: unknown): unknown
}

export type Validator<T> = StandardSchema<T> | Parser<T>

/** Returns the schema's output, or a promise of it if the schema is asynchronous. */
export type Validate<T> = (value: unknown) => T

export function isStandardSchema(schema: unknown): schema is StandardSchema<unknown> {
  const isObject = typeof schema === 'function' || (typeof schema === 'object' && schema !== null)
  return isObject && '~standard' in schema
}

/** `parse` comes first, because it throws the library's own error. */
export function validatorOf<T>(schema: Validator<T>): Validate<T> {
  if ('parse' in schema) return parserOf(schema)
  if (!('~standard' in schema)) throw invalidSchema()
  return (value) => {
    const result = schema['~standard'].validate(value)
    return 'then' in result ? (result.then(valueOf) as T) : valueOf(result)
  }
}

/** Zod reveals that a schema is asynchronous only by an error of `parse`. */
function parserOf<T>(schema: Parser<T>): Validate<T> {
  let isAsync = false
  return (value) => {
    try {
      if (!isAsync) return schema.parse(value)
    } catch (error) {
      isAsync = schema.parseAsync !== undefined && /during synchronous parse/.test(String(error))
      if (!isAsync) throw error
    }
    return schema.parseAsync?.(value) as T
  }
}

function invalidSchema(): EastGuardError {
  const message = "jsonSerde's argument is not a Standard Schema, and has no parse method"
  return new EastGuardError('INVALID_ARGUMENT', message)
}

function valueOf<T>(result: Validation<T>): T {
  const { issues } = result
  if (issues === undefined) return result.value
  throw Object.assign(new TypeError(describeIssues(issues)), { issues })
}
