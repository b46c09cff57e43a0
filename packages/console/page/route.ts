// Every view has its own URL. Its name and parameters follow the `#`, so the server needs no routes.

import { useEffect, useState } from 'preact/hooks'

export type Params = Partial<Record<string, string>>

export function href(view: string, params: Record<string, string | number | undefined> = {}): string {
  const given = Object.entries(params).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]))
  return `#/${view}${given.length === 0 ? '' : `?${new URLSearchParams(given)}`}`
}

export function useRoute(): { view: string; params: Params } {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const follow = (): void => setHash(location.hash)
    addEventListener('hashchange', follow)
    follow()
    return () => removeEventListener('hashchange', follow)
  }, [])
  const [, view = '', query = ''] = /^#\/([^?]*)\??(.*)$/s.exec(hash) ?? []
  return { view, params: Object.fromEntries(new URLSearchParams(query)) }
}

const repeats = new EventTarget()

/** How often a form was submitted again with the same fields, which leaves the URL as it is. */
export function useRepeats(): number {
  const [count, setCount] = useState(0)
  useEffect(() => {
    const add = (): void => setCount((before) => before + 1)
    repeats.addEventListener('submit', add)
    return () => repeats.removeEventListener('submit', add)
  }, [])
  return count
}

/** A submit handler that navigates to `view`, with the form's non-empty fields as parameters. */
export function submitTo(view: string, fixed: Params = {}): (event: SubmitEvent) => void {
  return (event) => {
    event.preventDefault()
    const fields = [...new FormData(event.currentTarget as HTMLFormElement)].filter(([, value]) => value !== '')
    const before = location.hash
    location.hash = href(view, { ...fixed, ...(Object.fromEntries(fields) as Params) })
    if (location.hash === before) repeats.dispatchEvent(new Event('submit'))
  }
}

/** A pasted id often has a space at one end. */
export function trimField({ currentTarget: field }: { currentTarget: HTMLInputElement }): void {
  field.value = field.value.trim()
}
