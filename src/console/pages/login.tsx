// The login form. It never asks for a credential that would cross the network unencrypted.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ApiError } from '../../model/http-api.ts'
import { get, setAuthorization } from '../api.ts'
import { sentence } from '../format.ts'
import { useSubmit } from '../hooks.ts'
import { Failure } from '../ui/layout.tsx'

function basic(user: string, password: string): string {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`
}

interface Props {
  /** The error with which the broker rejected the previous login. */
  readonly endedBy: ApiError | null
  readonly onLogin: () => void
}

export function LoginPage({ endedBy, onLogin }: Props): VNode {
  const isTls = location.protocol === 'https:'
  const [usesPassword, setUsesPassword] = useState(isTls)
  const { busy, error, onSubmit } = useSubmit(async (field) => {
    const token = encodeURI(field('token').trim())
    setAuthorization(
      usesPassword ? basic(field('user').trim(), field('password')) : `Bearer ${token}`,
    )
    await get('whoami')
    onLogin()
  })
  const fields = usesPassword ? (
    <>
      <label>
        User
        <input name="user" autocomplete="username" required />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" required />
      </label>
    </>
  ) : (
    <>
      <label key="token">
        Access token
        <input name="token" type="password" autocomplete="off" required />
      </label>
      <p class="muted">
        {isTls ? (
          "Press Create token on your user's page to get one"
        ) : (
          <>
            Create one with <code>eg-cli create-token</code>
          </>
        )}
        , or paste a JWT if the cluster uses OIDC. {!isTls && 'Passwords need TLS.'}
      </p>
    </>
  )
  return (
    <main class="login card stack">
      <h1 class="brand">
        <img src="icon.svg" alt="" />
        Log in to EastGuard
      </h1>
      {isSecureContext ? (
        <form class="stack" onSubmit={onSubmit}>
          {endedBy && !error && !busy && (
            <p role="alert" class="notice warn">
              <strong>Your login has ended, because the broker no longer accepts it.</strong>{' '}
              {sentence(endedBy.message)} {sentence(endedBy.hint)}
            </p>
          )}
          {fields}
          <Failure error={error} />
          <button type="submit" class="primary" aria-disabled={busy}>
            Log in
          </button>
          {isTls && (
            <button type="button" onClick={() => setUsesPassword(!usesPassword)}>
              Use a {usesPassword ? 'token' : 'password'}
            </button>
          )}
        </form>
      ) : (
        <p role="alert" class="notice warn">
          This connection is not encrypted. Set tls_cert_file on the broker, or forward its HTTP
          port to localhost.
        </p>
      )}
    </main>
  )
}
