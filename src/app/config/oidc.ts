// Validates the OIDC keys and the files that they name.

import { EastGuardError, messageOf } from '../../base/errors.ts'
import { fileDisk } from '../../io/disk/file-disk.ts'
import { parseKeySet } from '../../io/oidc/key-set.ts'
import { type KeySourceOptions, keySource, urlFault } from '../../io/oidc/key-source.ts'
import { ISSUER_NAME } from '../../model/access/oidc.ts'
import type { ServerOptions } from '../../server/types.ts'
import type { IssuerEntry, ResolvedConfig } from './key.ts'
import { AUTH_KEYS } from './keys/auth.ts'
import type { MapList } from './map-list.ts'
import { secretFileName } from './paths.ts'
import { hasCertificate } from './pem.ts'
import { readTextFile } from './text-file.ts'

const TEXT = { kind: 'text' } as const

export const ISSUER_LIST: MapList<IssuerEntry> = {
  noun: 'issuer',
  example: "[{name: staff, issuer: 'https://login.example.com', audience: eastguard}]",
  entriesMax: 16,
  name: ISSUER_NAME,
  fields: {
    name: TEXT,
    issuer: TEXT,
    audience: { kind: 'list' },
    audience_claim: TEXT,
    user_claim: TEXT,
    roles_claim: TEXT,
    jwks_url: TEXT,
    jwks_file: TEXT,
    ca_file: TEXT,
    token_file: TEXT,
  },
  required: ['name', 'issuer', 'audience'],
  refine: (field, value) =>
    field !== 'name' || ISSUER_NAME.test(value as string)
      ? { value }
      : { expected: "a lower-case letter, followed by up to 31 lower-case letters, digits or '-'" },
}

/** The defaults of Keycloak, Okta, EKS, Kubernetes, Auth0 and AD FS, and common scopes. */
const SHARED_AUDIENCE =
  /^(account|api:\/\/default|(sts|pods\.eks)\.amazonaws\.com|https:\/\/kubernetes\.default\.svc.*|.*[/:]userinfo|openid|profile|email|aws\.cognito\.signin\.user\.admin)$/

type Field = keyof IssuerEntry

/** The top-level keys, as an entry without a name. */
function unnamedIssuer(config: ResolvedConfig): IssuerEntry {
  return {
    name: '',
    issuer: config.oidcIssuer,
    audience: config.oidcAudience,
    audience_claim: config.oidcAudienceClaim,
    user_claim: config.oidcUserClaim,
    roles_claim: config.oidcRolesClaim,
    jwks_url: config.oidcJwksUrl,
    jwks_file: config.oidcJwksFile,
    ca_file: config.oidcCaFile,
    token_file: config.oidcTokenFile,
  }
}

function issuersOf(config: ResolvedConfig): readonly IssuerEntry[] {
  return [unnamedIssuer(config), ...config.oidcIssuers].filter(({ issuer }) => issuer !== '')
}

function keyPrefixOf({ name }: IssuerEntry): string {
  return name === '' ? 'oidc_' : `oidc_issuers.${name}.`
}

function keyOf(entry: IssuerEntry, field: Field): string {
  return keyPrefixOf(entry) + field
}

function givenKeys(entry: IssuerEntry, fields: readonly Field[]): string[] {
  return fields.flatMap((field) => ((entry[field] ?? '').length > 0 ? keyOf(entry, field) : []))
}

function sourceOf(entry: IssuerEntry): KeySourceOptions {
  return {
    keyPrefix: keyPrefixOf(entry),
    issuer: entry.issuer,
    jwksUrl: entry.jwks_url ?? '',
    jwksFile: entry.jwks_file ?? '',
    caFile: entry.ca_file ?? '',
    tokenFile: entry.token_file ?? '',
  }
}

const FOR_REQUESTS: readonly Field[] = ['jwks_url', 'ca_file', 'token_file']

export function oidcFaults(config: ResolvedConfig): string[] {
  const faults: string[] = []
  if (config.oidcIssuer === '') {
    const keys = givenKeys(unnamedIssuer(config), [
      'audience',
      'roles_claim',
      'jwks_file',
      ...FOR_REQUESTS,
    ])
    faults.push(...keys.map((key) => `${key} is set, but oidc_issuer is not`))
  }
  const issuers = issuersOf(config)
  for (const [index, entry] of issuers.entries()) {
    const key = keyOf(entry, 'issuer')
    const earlier = issuers.slice(0, index)
    if (config.auth === 'off')
      faults.push(`${key} is set, but auth is off: set auth to optional or required`)
    if (earlier.some(({ name }) => name === entry.name))
      faults.push(
        `oidc_issuers has the name ${entry.name} twice, so two issuers would share their users`,
      )
    if (earlier.some((other) => acceptSameTokens(other, entry)))
      faults.push(
        `${key} repeats another issuer with the same audience, so a token would name two users: give each entry its own audience`,
      )
    faults.push(...issuerFaults(entry))
  }
  return faults
}

function audienceClaimOf(entry: IssuerEntry): string {
  return entry.audience_claim ?? AUTH_KEYS.oidc_audience_claim.default
}

function acceptSameTokens(a: IssuerEntry, b: IssuerEntry): boolean {
  return (
    a.issuer === b.issuer &&
    audienceClaimOf(a) === audienceClaimOf(b) &&
    a.audience.some((audience) => b.audience.includes(audience))
  )
}

function issuerFaults(entry: IssuerEntry): string[] {
  const { issuer, jwksUrl, jwksFile } = sourceOf(entry)
  const key = (field: Field): string => keyOf(entry, field)
  const faults: string[] = []
  if (entry.audience.length === 0)
    faults.push(
      `${key('issuer')} needs ${key('audience')}, or tokens for any other service could log in`,
    )
  for (const audience of entry.audience.filter((each) => SHARED_AUDIENCE.test(each)))
    faults.push(
      `${key('audience')} has '${audience}', which tokens for other services have too, so those services could log in as their callers: give this cluster its own audience at the issuer, as docs/operate/oidc.md describes`,
    )
  // Without discovery the issuer is only compared, so it may be any text.
  const issuerFault = jwksUrl === '' && jwksFile === '' ? urlFault(issuer) : undefined
  if (issuerFault !== undefined)
    faults.push(
      `${key('issuer')} ${issuerFault}; if tokens name it so, set ${key('jwks_url')} to the https URL of its keys`,
    )
  const keysFault = jwksUrl === '' ? undefined : urlFault(jwksUrl)
  if (keysFault !== undefined) faults.push(`${key('jwks_url')} ${keysFault}`)
  if (jwksFile !== '') {
    for (const given of givenKeys(entry, FOR_REQUESTS))
      faults.push(`${given} has no effect with ${key('jwks_file')}: remove one`)
  }
  return faults
}

/** Undefined if OIDC is off. Throws INVALID_CONFIG. Makes no request. */
export function oidcOptions(config: ResolvedConfig): NonNullable<ServerOptions['auth']>['oidc'] {
  const issuers = issuersOf(config)
  if (issuers.length === 0) return undefined
  return issuers.map((entry) => {
    const source = sourceOf(entry)
    checkFile(keyOf(entry, 'jwks_file'), source.jwksFile, (text) =>
      parseKeySet(text).fingerprints.size > 0 ? undefined : 'it has no public signing key',
    )
    checkFile(keyOf(entry, 'ca_file'), source.caFile, (text) =>
      hasCertificate(text) ? undefined : 'it has no PEM certificate',
    )
    checkFile(keyOf(entry, 'token_file'), source.tokenFile, (text) =>
      /^[!-~]+$/.test(text.trim()) ? undefined : 'it must hold one token and nothing else',
    )
    return {
      name: entry.name || undefined,
      issuer: entry.issuer,
      audiences: entry.audience,
      audienceClaim: audienceClaimOf(entry),
      userClaim: entry.user_claim ?? AUTH_KEYS.oidc_user_claim.default,
      rolesClaim: entry.roles_claim || undefined,
      toleranceMs: config.oidcClockToleranceMs,
      refreshMs: config.oidcRefreshMs,
      source: keySource(source),
      disk: source.jwksFile === '' ? fileDisk(config.dataDir) : undefined,
    }
  })
}

function checkFile(key: string, path: string, faultOf: (text: string) => string | undefined): void {
  if (path === '') return
  let fault: string | undefined
  try {
    const text = readTextFile(path)
    fault = text === undefined ? 'the file does not exist' : faultOf(text)
  } catch (error) {
    fault = messageOf(error).replaceAll(`'${path}'`, '...')
  }
  if (fault === undefined) return
  throw new EastGuardError(
    'INVALID_CONFIG',
    `${secretFileName(key, path)} cannot be used: ${fault}`,
  )
}
