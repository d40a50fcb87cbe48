// Builds the BrokerApi that listeners use by wrapping each service call in its rule.

import type { Scope } from '../base/scope.ts'
import type { BrokerApi } from './api.ts'
import { ACCESS_RULES, accessApi } from './auth/access.ts'
import type { AuditLog } from './auth/audit.ts'
import { DISABLED_ACCESS, DISABLED_LOGIN } from './auth/disabled.ts'
import {
  GROUP_CONFIG_RULES,
  GROUP_RULES,
  KAFKA_GROUP_RULES,
  OFFSET_RULES,
} from './auth/group-rules.ts'
import { Guard } from './auth/guard.ts'
import { loginApi } from './auth/login.ts'
import type { JwtVerifier } from './auth/oidc/jwt-verifier.ts'
import type { Rules } from './auth/rule.ts'
import {
  BACKUP_RULES,
  CLUSTER_RULES,
  RECORD_RULES,
  SCHEDULE_RULES,
  TOPIC_RULES,
} from './auth/rules.ts'
import { TRANSACTION_RULES } from './auth/transaction-rules.ts'
import type { DynamicConfig } from './metadata/dynamic-config.ts'
import type { BrokerParts } from './parts.ts'
import type { TopicRuntimes } from './range/topic-runtimes.ts'

/** The areas of BrokerApi without authorisation. */
export type Services = Omit<BrokerApi, 'login' | 'access'>

type Guarded = Omit<BrokerApi, 'identity' | 'memory' | 'login'>

/** An area or call that is missing here is a compile error. */
const RULES: { readonly [Area in keyof Guarded]-?: Rules<Guarded[Area]> } = {
  access: ACCESS_RULES,
  backups: BACKUP_RULES,
  cluster: CLUSTER_RULES,
  groupConfigs: GROUP_CONFIG_RULES,
  groups: GROUP_RULES,
  kafkaGroups: KAFKA_GROUP_RULES,
  offsets: OFFSET_RULES,
  records: RECORD_RULES,
  schedules: SCHEDULE_RULES,
  topics: TOPIC_RULES,
  transactions: TRANSACTION_RULES,
}

export function secureApi(
  scope: Scope,
  services: Services,
  { auth, metadata, ports, wallClocks }: BrokerParts,
  runtimes: TopicRuntimes,
  audit: AuditLog,
  config: Pick<DynamicConfig, 'defaultQuota'>,
  jwts?: JwtVerifier,
): BrokerApi {
  if (auth === undefined) return { ...services, login: DISABLED_LOGIN, access: DISABLED_ACCESS }
  const deps = { scope, auth, metadata, ports, defaultQuota: () => config.defaultQuota }
  const guard = new Guard(deps, runtimes, services, audit)
  const access = accessApi(deps, wallClocks)
  const areas = (Object.keys(RULES) as (keyof Guarded)[]).map((area) => [
    area,
    applyRules<object>(area, area === 'access' ? access : services[area], RULES[area], guard),
  ])
  return {
    ...(Object.fromEntries(areas) as Guarded),
    identity: services.identity,
    memory: services.memory,
    login: loginApi(deps, audit, jwts),
  }
}

/** Exposes only the calls that have a rule. */
function applyRules<Area>(area: string, service: Area, rules: Rules<Area>, guard: Guard): Area {
  const calls = (Object.keys(rules) as (keyof Area & string)[]).map((name) => {
    const call = service[name]
    const bound = typeof call === 'function' ? (call.bind(service) as typeof call) : call
    return [name, rules[name](bound, guard, `${area}.${name}`)]
  })
  return Object.fromEntries(calls) as Area
}
