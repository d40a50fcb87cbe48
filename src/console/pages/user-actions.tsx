// The fields and plans of the dialogs that change a user. A secret is never kept or shown again.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { showGrant } from '../../model/access/grants.ts'
import { isOidcUser } from '../../model/access/oidc.ts'
import {
  type Grant,
  OPERATIONS_OF,
  type Quota,
  type ResourceType,
  type TokenInfo,
} from '../../model/access/types.ts'
import { grantFault, passwordFault } from '../../model/access/validate.ts'
import type { ApiNewToken } from '../../model/http-api.ts'
import { pathOf, post, refusal, remove } from '../api.ts'
import { dateTime, exactBytes } from '../format.ts'
import type { Fields } from '../hooks.ts'
import type { Plan } from '../ui/action.tsx'
import { CopyButton } from '../ui/export.tsx'
import { requireUnit } from './policy-values.ts'

export function PasswordFields({ required }: { required: boolean }): VNode {
  return (
    <>
      <label>
        Password{!required && ' (optional)'}
        <input name="password" type="password" autocomplete="new-password" required={required} />
      </label>
      <label>
        Repeat it
        <input name="repeated" type="password" autocomplete="new-password" required={required} />
      </label>
    </>
  )
}

/** Empty if none was typed. */
export function passwordOf(field: Fields): string {
  const password = field('password')
  const fault =
    password === field('repeated') ? password && passwordFault(password) : 'the passwords differ'
  if (fault) throw refusal(fault)
  return password
}

export function planPassword(user: string, field: Fields): Plan {
  const password = passwordOf(field)
  return {
    summary: (
      <p>
        Set a new password for <strong>{user}</strong>? The old one stops working.
      </p>
    ),
    danger: 'Set password',
    apply: () =>
      post(`${pathOf('users', user)}/password`, { password }).then(() => 'The password was set.'),
  }
}

export function planDeleteUser(user: string, isSelf: boolean): Plan {
  return {
    summary: (
      <>
        <p>
          Delete <strong>{user}</strong> with its grants and tokens? Its connections are closed.
          This cannot be undone.
        </p>
        {isOidcUser(user) && (
          <p class="notice warn">
            A role in its token still lets it log in and stay connected. Lock the user to prevent
            that.
          </p>
        )}
        {isSelf && <p class="notice warn">You are logged in as this user.</p>}
      </>
    ),
    danger: 'Delete user',
    typed: user,
    async apply() {
      await remove(pathOf('users', user))
      location.hash = '#/users'
      return `Deleted ${user}.`
    },
  }
}

export function planLock(user: string): Plan {
  return {
    summary: (
      <p>
        Lock <strong>{user}</strong>? Its connections are closed, and it cannot log in until it is
        unlocked.
      </p>
    ),
    danger: 'Lock user',
    async apply() {
      await post(`${pathOf('users', user)}/lock`, {})
      return `Locked ${user}.`
    },
  }
}

export function planUnlock(user: string): Plan {
  return {
    summary: (
      <p>
        Let <strong>{user}</strong> log in again?
      </p>
    ),
    async apply() {
      await post(`${pathOf('users', user)}/unlock`, {})
      // An OIDC user that had only the lock no longer has a page.
      if (isOidcUser(user)) location.hash = '#/users'
      return `Unlocked ${user}.`
    },
  }
}

export function GrantFields(): VNode {
  const [resource, setResource] = useState<ResourceType>('topic')
  return (
    <>
      <label>
        Resource
        <select
          name="resource"
          onChange={(event) => setResource(event.currentTarget.value as ResourceType)}
        >
          {Object.keys(OPERATIONS_OF).map((each) => (
            <option key={each}>{each}</option>
          ))}
        </select>
      </label>
      {resource !== 'cluster' && (
        <label>
          Name, a prefix such as orders-*, or * for all
          <input name="name" autocomplete="off" required />
        </label>
      )}
      <fieldset>
        <legend>Operations</legend>
        {OPERATIONS_OF[resource].map((operation) => (
          <label key={operation} class="inline">
            <input name={operation} type="checkbox" />
            {operation}
          </label>
        ))}
      </fieldset>
    </>
  )
}

export function planGrant(user: string, field: Fields): Plan {
  const resource = field('resource') as ResourceType
  const pattern = field('name').trim()
  const target = { resource, name: pattern.replace(/\*$/, ''), prefix: pattern.endsWith('*') }
  const grants = OPERATIONS_OF[resource]
    .filter(field)
    .map((operation) => ({ operation, ...target }))
  const fault =
    grants.length === 0 ? 'choose at least one operation' : grants.map(grantFault).find(Boolean)
  if (fault) throw refusal(fault)
  return {
    summary: (
      <>
        <p>
          Grant {grants.map(showGrant).join(' and ')} to <strong>{user}</strong>?
        </p>
        {resource === 'cluster' && (
          <p class="notice warn">An administrator can give anyone any grant.</p>
        )}
        {resource === 'topic' && target.prefix && (
          <p class="muted">A prefix never allows produce, reshape or delete on a critical topic.</p>
        )}
      </>
    ),
    apply: () =>
      post(`${pathOf('users', user)}/grant`, { grants }).then(() => 'The grant was added.'),
  }
}

export function planRevoke(user: string, grant: Grant): Plan {
  return {
    summary: (
      <p>
        Take {showGrant(grant)} away from <strong>{user}</strong>? This also applies to its open
        connections.
      </p>
    ),
    danger: 'Revoke grant',
    apply: () =>
      post(`${pathOf('users', user)}/revoke`, { grants: [grant] }).then(
        () => 'The grant was revoked.',
      ),
  }
}

export function TokenFields(): VNode {
  return (
    <>
      <label>
        Label (optional)
        <input name="label" autocomplete="off" maxLength={255} />
      </label>
      <label>
        Lifetime, such as 12h or 30d; at most 366d
        <input name="ttl" autocomplete="off" defaultValue="30d" required />
      </label>
    </>
  )
}

export function planToken(user: string, field: Fields): Plan {
  const request = { label: field('label').trim(), ttlMs: field('ttl').trim() }
  requireUnit('duration', request.ttlMs)
  return {
    summary: (
      <p>
        Create a token that has all grants of <strong>{user}</strong> and lasts {request.ttlMs}?
      </p>
    ),
    doubt:
      'The token may have been created. If the list shows it, revoke it, because its secret is lost.',
    async apply() {
      const { token, expiresAtMs } = await post<ApiNewToken>(
        `${pathOf('users', user)}/tokens`,
        request,
      )
      return (
        <>
          <p class="notice warn">Copy the token now. It is not shown again.</p>
          <pre class="secret">{token}</pre>
          <div class="bar">
            <span class="muted">Expires {dateTime(expiresAtMs)}</span>
            <CopyButton label="Copy token" text={() => token} />
          </div>
        </>
      )
    },
  }
}

export function planRevokeToken(user: string, { id, label }: TokenInfo): Plan {
  return {
    summary: (
      <p>
        Revoke the token <strong>{label || id}</strong> of <strong>{user}</strong>? Its connections
        are closed. This cannot be undone.
      </p>
    ),
    danger: 'Revoke token',
    apply: () =>
      remove(`${pathOf('users', user)}/tokens/${id}`).then(() => 'The token was revoked.'),
  }
}

const LIMITS = {
  produceBytesPerSecond: 'Produce rate',
  consumeBytesPerSecond: 'Consume rate',
  connections: 'Connections',
}
const LIMIT_KEYS = Object.keys(LIMITS) as (keyof Quota)[]

const EXEMPT = 'exempt'
const EXEMPT_MIN = 2 ** 52

function limitText(quota: Quota, key: keyof Quota): string {
  if (quota[key] === 0) return ''
  if (quota[key] >= EXEMPT_MIN) return EXEMPT
  return key === 'connections' ? String(quota[key]) : `${exactBytes(quota[key])}/s`
}

export function quotaTexts(quota: Quota): Record<string, string> {
  return Object.fromEntries(
    LIMIT_KEYS.map((key) => [LIMITS[key], limitText(quota, key) || 'Default']),
  )
}

export function QuotaFields({ quota }: { quota: Quota }): VNode {
  return (
    <>
      {(['produceBytesPerSecond', 'consumeBytesPerSecond'] as const).map((key) => (
        <label key={key}>
          {LIMITS[key]}, such as 10MiB/s
          <input name={key} autocomplete="off" defaultValue={limitText(quota, key)} />
        </label>
      ))}
      <label>
        {LIMITS.connections}
        <input
          name="connections"
          autocomplete="off"
          pattern="[1-9][0-9]*|exempt"
          defaultValue={limitText(quota, 'connections')}
        />
      </label>
      <p class="muted">
        Each limit applies per broker. An empty field means the cluster's default, if it has one,
        and “exempt” means no limit.
      </p>
    </>
  )
}

export function planQuota(user: string, field: Fields): Plan {
  const [produce = '', consume = '', connections = ''] = LIMIT_KEYS.map((key) => field(key).trim())
  for (const rate of [produce, consume]) if (rate !== EXEMPT) requireUnit('rate', rate)
  const limit = (text: string): string | number =>
    text === EXEMPT ? Number.MAX_SAFE_INTEGER : text || 0
  const quota = {
    produceBytesPerSecond: limit(produce),
    consumeBytesPerSecond: limit(consume),
    connections: Number(limit(connections)),
  }
  const limits = LIMIT_KEYS.map(
    (key) => `${LIMITS[key].toLowerCase()} ${field(key).trim() || 'default'}`,
  )
  return {
    summary: (
      <p>
        Set the quota of <strong>{user}</strong> to {limits.join(', ')}?
      </p>
    ),
    apply: () => post(`${pathOf('users', user)}/quota`, quota).then(() => 'The quota was set.'),
  }
}
