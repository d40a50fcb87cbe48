// Loads and configures the AWS SDK, an optional peer dependency. Only its types may be imported
// statically, and only by the s3-*.ts files.

import { createHash } from 'node:crypto'
import type { AgentOptions } from 'node:https'
import { createSecureContext, rootCertificates } from 'node:tls'
import type * as S3 from '@aws-sdk/client-s3'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { errorCode } from '../disk/faults.ts'
import { httpModule, httpsModule } from '../http/modules.ts'
import type { ObjectStoreOptions } from './options.ts'
import { REGION_NAME } from './s3-errors.ts'
import { isGoogle } from './s3-google.ts'

export interface S3Connection {
  readonly sdk: typeof S3
  /** Whether the credentials are given, and not taken from the AWS environment. */
  readonly hasFixedKeys: boolean
  /** Whether an answer has come from Google Cloud Storage. */
  isGoogle: boolean
  /** The clients share their sockets. Each reads the credentials anew. */
  newClient(region: string | undefined): S3.S3Client
  close(): void
}

/** The tested version. Releases after January 2027 need Node.js 22. */
const INSTALL = 'npm install @aws-sdk/client-s3@3.1194.0'
/** Below the idle limit of common servers, so that a request rarely meets a closing connection. */
const IDLE_MS = 4000
const VERSION_WARNING_OFF = 'AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'

/** Without a logger, parts of the SDK write to the console. */
const SILENT = { debug(): void {}, info(): void {}, warn(): void {}, error(): void {} }

/** Makes no request. Rejects with INVALID_CONFIG. */
export async function connectS3(options: ObjectStoreOptions): Promise<S3Connection> {
  const settings = settingsOf(options)
  const sdk = await loadSdk()
  const pool = { keepAlive: true, timeout: IDLE_MS }
  const agents = {
    httpAgent: new (httpModule().Agent)(pool),
    httpsAgent: new (httpsModule().Agent)({ ...pool, ...trustOf(options) }),
  }
  const config = {
    ...settings,
    logger: SILENT,
    requestHandler: { ...agents, logger: SILENT },
    // The mode `auto`, which the environment can select, asks the instance metadata service.
    defaultsMode: 'standard',
    // If a write were repeated, its first attempt could take effect after the call succeeded.
    maxAttempts: 1,
    // By default the SDK sends x-amz-checksum-crc32, which some servers refuse and others ignore.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    // By default the SDK keeps the content of a credentials file for the life of the process.
    ignoreCache: true,
  } as const
  const connection: S3Connection = {
    sdk,
    hasFixedKeys: settings.credentials !== undefined,
    isGoogle: false,
    newClient(region): S3.S3Client {
      const client = withoutVersionWarning(
        () => new sdk.S3Client({ ...config, ...(region !== undefined && { region }) }),
      )
      client.middlewareStack.add(
        (next, { commandName }) =>
          (args) => {
            useContentMd5(commandName, args.request as Request)
            return next(args)
          },
        { step: 'build', priority: 'low' },
      )
      client.middlewareStack.add(
        (next) => async (args) => {
          const answer = await next(args)
          connection.isGoogle ||= isGoogle((answer.response as Pick<Request, 'headers'>).headers)
          return answer
        },
        { step: 'deserialize', priority: 'low' },
      )
      return client
    },
    close(): void {
      for (const agent of Object.values(agents)) agent.destroy()
    },
  }
  return connection
}

/** The public authorities stay, because the SDK may get its credentials from AWS through this agent. */
function trustOf({ ca }: ObjectStoreOptions): AgentOptions {
  return ca ? { secureContext: createSecureContext({ ca: [...rootCertificates, ca] }) } : {}
}

interface Request {
  readonly headers: Record<string, string>
  readonly body: string | Uint8Array
}

/** Makes Content-MD5, which S3 has had from the start, the only checksum of a request. */
function useContentMd5(command: string | undefined, { headers, body }: Request): void {
  if (command === 'PutObjectCommand') {
    // The signature covers Content-MD5. This saves a SHA-256 of the body, which blocks the event loop.
    headers['x-amz-content-sha256'] = 'UNSIGNED-PAYLOAD'
  } else if (command === 'DeleteObjectsCommand') {
    for (const name of Object.keys(headers))
      if (/^x-amz-(sdk-)?checksum-/i.test(name)) delete headers[name]
    headers['content-md5'] = createHash('md5').update(body).digest('base64')
  }
}

function settingsOf(options: ObjectStoreOptions): S3.S3ClientConfig {
  // Values that come from files often end with a newline.
  const [endpoint, region, accessKeyId, secretAccessKey] = [
    options.endpoint,
    options.region,
    options.accessKeyId,
    options.secretAccessKey,
  ].map((text) => text?.trim())
  const settings: S3.S3ClientConfig = endpoint
    ? { endpoint: checkedEndpoint(endpoint), forcePathStyle: true, region: 'us-east-1' }
    : {}
  if (options.addressing !== undefined) settings.forcePathStyle = options.addressing === 'path'
  if (region) {
    if (!REGION_NAME.test(region))
      refuse('the object store region is not valid: write a name such as eu-west-1')
    settings.region = region
  }
  if (accessKeyId && secretAccessKey) settings.credentials = { accessKeyId, secretAccessKey }
  else if (accessKeyId || secretAccessKey)
    refuse('the object store needs both an access key id and its secret, or neither')
  return settings
}

function checkedEndpoint(text: string): string {
  if (text.includes('@'))
    refuse('object_store_endpoint contains credentials: give the key and its secret separately')
  if (!/^https?:\/\/[^?#]+$/i.test(text) || !URL.canParse(text))
    refuse('object_store_endpoint is not valid: write https://host[:port] or http://host[:port]')
  return new URL(text).href.replace(/\/+$/, '')
}

async function loadSdk(): Promise<typeof S3> {
  try {
    return await import('@aws-sdk/client-s3')
  } catch (error) {
    const missing = errorCode(error)?.endsWith('MODULE_NOT_FOUND') === true
    const state = missing ? 'is not installed' : `failed to load (${messageOf(error)})`
    return refuse(
      `an s3:// object store needs the package @aws-sdk/client-s3, which ${state}: ` +
        `run \`${INSTALL}\` where eastguard is installed, with -g if it is global`,
    )
  }
}

/** On Node.js 20, the first client that is constructed prints a deprecation warning. */
function withoutVersionWarning<T>(construct: () => T): T {
  const before = process.env[VERSION_WARNING_OFF]
  process.env[VERSION_WARNING_OFF] = 'true'
  try {
    return construct()
  } finally {
    if (before === undefined) delete process.env[VERSION_WARNING_OFF]
    else process.env[VERSION_WARNING_OFF] = before
  }
}

function refuse(message: string): never {
  throw new EastGuardError('INVALID_CONFIG', message)
}
