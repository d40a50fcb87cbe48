// Generates the OpenAPI 3.1 document from the route table.

import * as z from 'zod'
import type { Route } from './route.ts'
import { ROUTES } from './routes.ts'
import { ERROR } from './schemas.ts'

const PATH_PARAMETER = /:(\w+)/g

function content(schema: z.ZodType, type: string = 'application/json', example?: object): object {
  const { $schema: _dialect, ...rest } = z.toJSONSchema(schema, { io: 'input' })
  return { [type]: { schema: rest, example } }
}

/** The input schema with its defaults, which zod shows only for the parsed query. */
function parametersOf(query: z.ZodType): [string, object][] {
  const parsed = z.toJSONSchema(query).properties ?? {}
  const given = z.toJSONSchema(query, { io: 'input' }).properties ?? {}
  return Object.entries(given).map(([name, schema]) => {
    const { default: fallback } = parsed[name] as { default?: unknown }
    return [name, { ...(schema as object), default: fallback }]
  })
}

function operationOf(route: Route): object {
  const query = route.query ? parametersOf(route.query) : []
  const result = content(route.response, route.stream)
  return {
    operationId: route.id,
    summary: route.summary,
    parameters: [
      ...Array.from(route.path.matchAll(PATH_PARAMETER), ([, name]) => ({
        name,
        in: 'path',
        required: true,
        description: 'Percent-encoded. Write the names `.` and `..` as `,.` and `,..`.',
        schema: { type: 'string' },
      })),
      ...query.map(([name, schema]) => ({ name, in: 'query', schema })),
      ...Object.entries(route.headers ?? {}).map(([name, description]) => ({
        name,
        in: 'header',
        description,
        schema: { type: 'string' },
      })),
    ],
    ...(route.body && {
      requestBody: { required: true, content: content(route.body, undefined, route.example) },
    }),
    responses: {
      200: { description: route.stream ? 'Each event or line' : 'Success', content: result },
      ...('errorOf' in route && {
        424: {
          description: 'Only some items succeeded, and the request must not be repeated',
          content: result,
        },
      }),
      default: { $ref: '#/components/responses/Error' },
    },
  }
}

export function openApiDocument(version: string): object {
  const paths: Record<string, object> = {}
  for (const route of ROUTES) {
    const path = route.path.replace(PATH_PARAMETER, '{$1}')
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(route) }
  }
  return {
    openapi: '3.1.0',
    info: { title: 'EastGuard HTTP API', version },
    security: [{ token: [] }, { password: [] }, {}],
    paths,
    components: {
      responses: {
        Error: { description: 'Failure', content: content(z.object({ error: ERROR })) },
      },
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer' },
        password: { type: 'http', scheme: 'basic' },
      },
    },
  }
}
