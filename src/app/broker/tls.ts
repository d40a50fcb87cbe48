// Starts a server whose client listeners use TLS, if it is configured.

import { nodeHttps } from '../../io/http/node-http.ts'
import { tlsServerStreams } from '../../io/tcp/node-streams.ts'
import { ServerCertificate } from '../../io/tls/server-certificate.ts'
import { startServer } from '../../server/server.ts'
import type { RunningBroker, ServerOptions } from '../../server/types.ts'
import type { ResolvedConfig } from '../config/key.ts'
import { tlsFilesOf } from '../config/tls.ts'

export async function startServerWithTls(
  config: ResolvedConfig,
  options: ServerOptions,
): Promise<RunningBroker> {
  const files = tlsFilesOf(config)
  if (files === undefined) return startServer(options)
  const certificate = new ServerCertificate(files, options.ports.clock, options.ports.log)
  const secure = { clientStreams: tlsServerStreams(certificate), http: nodeHttps(certificate) }
  try {
    const broker = await startServer({ ...options, ports: { ...options.ports, ...secure } })
    return { ...broker, stop: () => broker.stop().finally(() => certificate.close()) }
  } catch (error) {
    certificate.close()
    throw error
  }
}
