// Watershed's browser snippet: page views, product events, errors, requests, web vitals and, if wanted, a recording.
//
//   <script src="https://collect.example/snippet.js"></script>
//
// docs/reference/browser.md describes the attributes of the tag, and the object watershed.
//
// Page views, track and identify are Segment calls to /v1/batch, the others go to /v1/snippet, /v1/vitals and /v1/replay.
// A session is one visitor in one tab (sessionStorage). The visitor's ids, and requests that the next page has to try
// again, are in localStorage. The records of a request that is sent again are the same, so they keep their ids. Comment
// lines and indentation are not served, and a regular expression must not contain a quote (see src/snippet/script.rs).
;((w, d) => {
  const tag = d.currentScript || d.querySelector('script[src*="snippet.js"]')
  const early = w.watershed || []
  if (!tag || !Array.isArray(early)) return
  const KEY = "watershed.", HEADER = "traceparent", TICK_MS = 5e3
  const { endpoint, key: writeKey, replay, mask, keep: harmless = "", off = "", pageParams = "", console: levels,
    service: serviceName, release, environment, trace } = tag.dataset
  const service = serviceName || release || environment ? { name: serviceName, version: release, environment } : undefined
  const base = new URL(endpoint || new URL("/", tag.src), d.baseURI).href.replace(/\/$/, "")
  const traceparent = d.querySelector("meta[name=traceparent]")?.content
  const hex = (bytes) => Array.from(crypto.getRandomValues(new Uint8Array(bytes)), (b) => (b + 256).toString(16).slice(1)).join("")
  const json = JSON.stringify, { keys } = Object
  const { userAgent, language } = navigator
  const isHidden = () => d.visibilityState === "hidden"
  const beganHidden = isHidden()
  const on = (name, then, options) => w.addEventListener(name, then, options)
  const now = () => performance.now()
  // Bound before the console is watched, so that our warnings are not reported.
  const warn = console.warn.bind(console, "watershed:")
  const isOurs = (url) => url.startsWith(base + "/v1/") || /\/api\/\d+\/envelope/.test(url), { fetch } = w

  // Secrets in URLs, wherever a text has one: user and password, and the values of these parameters, also in a URL that
  // is itself a parameter. The position in a stack frame and the end of a CSS url() stay. src/redact/url.rs has the same names.
  const USERINFO = /(:\/\/)[^\s\x22/?#@:]*:[^\s\x22/?#]*@/g
  const SECRET = /((?:[?&#]|&amp;|%3F|%26|%23)([\w.%[-]{0,40}?(?:token|secret|password|passwd|signature|credential|api[_-]?key)|code|key|sig|pwd|otp|jwt|auth|authorization)(?:]|%5D)?(?:=|%3D))[^\s\x22&#]*?(?=(?::\d+:\d+)?\x27?(?:\)[;,]|\)?(?:[\s\x22&#]|$)))/gi
  const clean = (text) => text.replace(USERINFO, "$1").replace(SECRET, (all, start, name) => (harmless.split(" ").includes(name) ? all : start))

  // Storage may be blocked or switched off: then a visitor and a session last as long as the page.
  const attempt = (what) => { try { return what() } catch (e) {} }
  const stores = !off.includes("storage")
  let local = (stores && attempt(() => localStorage)) || {}
  const tab = (stores && attempt(() => sessionStorage)) || {}

  // A tab that is duplicated or opened by a script starts with a copy of sessionStorage, in which the session is in use.
  // Frames share the storage of their tab.
  const SESSION = w === w.top ? KEY : KEY + "frame"
  const newSession = () => ({ id: hex(16), sequence: 0, inUse: true })
  let session
  const remember = () => attempt(() => { tab[SESSION] = json(session) })
  const resume = (isRestored) => {
    const last = attempt(() => JSON.parse(tab[SESSION]))
    session = last && (isRestored || !last.inUse) ? { ...last, inUse: true } : newSession()
  }
  const snapshot = () => attempt(() => replay != null && w.rrweb.record.takeFullSnapshot())

  // The ids are where analytics.js keeps them, and are read as it reads them: the cookie wins for the anonymous id.
  const ANONYMOUS = "ajs_anonymous_id", USER = "ajs_user_id"
  let anonymousId, userId, analytics
  const asId = (text) => {
    const value = attempt(() => JSON.parse(text))
    return (value === null || typeof value === "string" ? value : text) || undefined
  }
  const cookie = (name) => stores
    ? asId(attempt(() => decodeURIComponent(d.cookie.match("(?:^|; )" + name + "=([^;]*)")[1])))
    : undefined
  const store = (name, id) => {
    attempt(() => { local[name] = json(id) })
    if (local[name] !== json(id)) local = { [ANONYMOUS]: json(anonymousId), [USER]: json(userId), [name]: json(id) }
  }
  // Reads the ids, which another tab or analytics.js may have changed. Another visitor gets another session.
  const sync = () => {
    const anonymous = cookie(ANONYMOUS) || asId(local[ANONYMOUS]) || hex(16)
    const user = asId(local[USER]) || cookie(USER)
    if (anonymous !== anonymousId || user !== userId) flushAll()
    anonymousId = anonymous
    userId = user
    store(ANONYMOUS, anonymous)
    const isOther = (session.visitor || anonymous) !== anonymous
    if (isOther) session = newSession()
    session.visitor = anonymous
    remember()
    if (isOther) snapshot()
  }
  const reset = () => {
    analytics?.reset()
    for (const name of [ANONYMOUS, USER, "ajs_user_traits"]) {
      delete local[name]
      if (cookie(name)) location.hostname.split(".").forEach((_, at, labels) => {
        for (const domain of ["", ";domain=" + labels.slice(at).join(".")]) d.cookie = name + "=;max-age=0;path=/" + domain
      })
    }
    sync()
  }

  // A page is a path, the path of a hash router, and the parameters in data-page-params. Its object gets the route that the
  // application names, and becomes part of the page's requests when they are sent.
  const pages = {}
  const pageAt = (url) => {
    const { pathname, search, hash } = new URL(url)
    const [, path = "", query] = /^#!?(\/[^?#]*)(\?[^#]*)?/.exec(hash) || []
    const values = pageParams.split(" ").flatMap((name) => [search, query].map((part) => new URLSearchParams(part).get(name) || ""))
    return (pages[json([pathname, path === "/" ? "" : path, values])] ||= {})
  }
  const route = (pattern) => {
    if (!pattern || typeof pattern !== "string") return warn("the pattern in route() must be a text, not", pattern)
    pageAt(location.href).pageRoute = clean(pattern).slice(0, 200)
  }

  // Records waiting to be sent, as JSON text by path, and the name of their list in the request.
  const lists = { batch: "batch", snippet: "entries", vitals: "metrics", replay: "events" }
  const open = {}
  // Elements are not JSON, and libraries hang whole applications on them. Frameworks repeat a form's token in a meta tag.
  const plain = (_, value) => {
    if (typeof value === "string") return clean(value)
    if (value instanceof Node) return { tagName: value.tagName }
    return value?.tagName === "meta" && /[cx]srf|token/i.test(value.attributes?.name) ? { ...value, attributes: {} } : value
  }
  // A request belongs to one page. A beacon takes 64 KiB, so requests are closed at 50 000 characters.
  const push = (path, record) => {
    const text = json(record, plain), { pageUrl = location.href } = record, last = open[path]
    if (last && (last.bytes + text.length > 5e4 || (last.pageUrl !== pageUrl && pageAt(last.pageUrl) !== pageAt(pageUrl)))) flush(path)
    const one = (open[path] ||= { texts: [], bytes: 0, pageUrl, sequence: session.sequence })
    one.texts.push(text)
    one.bytes += text.length
    if (path === "replay") {
      session.sequence++
      remember()
    }
    if (isHidden()) queueMicrotask(leave)
  }

  // Requests that were not answered yet: [url, body, page], 60 at most. The first stay: a recording needs its start.
  let waiting = []
  const flush = (path) => {
    const { texts, pageUrl, sequence } = open[path]
    delete open[path]
    const shared = {
      writeKey, sessionId: session.id, anonymousId, userId, pageUrl, traceparent, userAgent, service, timeOrigin: performance.timeOrigin
    }
    if (path === "replay") Object.assign(shared, { sequence, sessionStart: session.start })
    const body = json(shared, plain).slice(0, -1) + `,"${lists[path]}":[${texts}]}`
    if (waiting.length < 60) waiting.push([base + "/v1/" + path, body, pageAt(pageUrl)])
  }

  // Entries of errors.js stay objects until the next flush, so that further reports of an error can add to them.
  const held = []
  const hold = (entry) => {
    held.push(entry)
    if (isHidden()) queueMicrotask(leave)
  }
  const { captureError, watchUncaught, watchConsole } = reporter({ attempt, clean, plain, warn, hold, source: tag.src })

  // The browser's timing of a request and our note of its failure come in any order, and become one record. A timing that
  // comes after the note was sent is left out.
  const timings = [], failed = [], traced = []
  // Takes the ids for a timing from the last 200 requests with a traceparent.
  const idsOf = (e) => {
    const gap = (one) => (one[1] - e.startTime) ** 2
    return traced.filter((one) => one[0] === e.name).sort((a, b) => gap(a) - gap(b))[0]?.splice(0)[2]
  }
  const flushAll = () => {
    for (const entry of held.splice(0)) push("snippet", entry)
    for (const timing of timings.splice(0)) {
      const { name, startTime, responseStatus } = timing
      const same = failed.find(({ note, timing }) => !timing && note.name === name && startTime > note.startTime - 2
        && startTime < note.startTime + note.duration + 2 && (!responseStatus || responseStatus === note.responseStatus))
      if (same) same.timing = timing
      else push("snippet", timing)
    }
    for (const one of failed) {
      if (!one.isSent) push("snippet", { ...one.timing, ...one.note })
      one.isSent = true
    }
    keys(open).forEach(flush)
  }

  // While the page is seen, requests are answered: what fails waits longer and longer.
  let busy, failures = 0, pause = 0
  // The time of sending lets the server correct a wrong clock.
  const stamped = (body, page) => json({ sentAt: new Date(), ...page }).slice(0, -1) + "," + body.slice(1)
  const post = (url, body, page) => fetch(url, { method: "POST", body: stamped(body, page), keepalive: body.length < 6e4, credentials: "omit" })
    .then((answer) => answer.status, () => 599)
  const sendAll = async () => {
    if (Date.now() < pause) return
    while (waiting[0]) {
      const [first] = waiting
      const status = await post(...first)
      if (status > 499 || status === 429 || status === 408) {
        pause = Date.now() + Math.min(TICK_MS * 2 ** failures++, 3e5)
        break
      }
      failures = 0
      waiting = waiting.filter((one) => one !== first)
    }
    keep()
  }
  const drain = () => (busy ||= sendAll().finally(() => { busy = false }))
  const tick = () => { sync(); flushAll(); return drain() }

  // A page that is hidden may never be seen again: a beacon outlives it, and what no beacon takes, or a
  // server in trouble would refuse, is kept for the next, up to 200 000 characters.
  let tell = () => {}
  const leave = () => {
    tell()
    flushAll()
    waiting = waiting.filter(([url, body, page]) => {
      if (failures) return true
      if (attempt(() => navigator.sendBeacon(url, stamped(body, page)))) return
      post(url, body, page)
      return true
    })
    keep()
  }
  const mine = KEY + hex(8)
  const keep = () => attempt(() => {
    let bytes = 0
    const kept = waiting.filter(([, body]) => (bytes += body.length) < 2e5)
    if (kept[0]) local[mine] = json(kept)
    else delete local[mine]
  })
  attempt(() => keys(local).forEach((key) => {
    if (!key.startsWith(KEY)) return
    waiting.push(...JSON.parse(local[key]))
    delete local[key]
  }))

  const call = (message, time = new Date()) => {
    const messageId = hex(16)
    push("batch", {
      ...message, messageId, anonymousId, userId, timestamp: time,
      context: {
        sessionId: session.id, traceparent, userAgent, locale: language, page: message.type === "page" ? undefined : page(),
        timezone: Intl.DateTimeFormat().resolvedOptions().timeZone,
        screen: { width: screen.width, height: screen.height }, library: { name: "watershed.js", version: "2" }
      }
    })
    return messageId
  }

  // Views of pages, also of those that an application draws itself. The ids of those that analytics.js has not reported
  // are kept by path.
  let seen, seenAt, referrer
  const views = {}
  // The URL that was loaded, and the last 200 that followed it, with their times.
  const [navigation = {}] = performance.getEntriesByType("navigation")
  let loaded = /^http/.test(navigation.name) ? navigation.name : location.href
  const moves = []
  const move = () => moves[0]?.[1] === location.href || (moves.unshift([now(), location.href]) > 200 && moves.pop())
  const urlAt = (time) => moves.find(([since]) => since <= time)?.[1] || loaded
  const page = () => ({ url: location.href, path: location.pathname, search: location.search, referrer, title: d.title })
  const view = (time) => {
    sync()
    if (seen && pageAt(seen) === pageAt(location.href)) return
    const isReported = referrer === undefined && performance.getEntriesByName(base + "/v1/p")[0]
    referrer = seen || d.referrer
    seen = location.href
    seenAt = now()
    flushAll()
    if (!off.includes("pages") && !isReported) views[location.pathname] = call({ type: "page", properties: page() }, time)
  }
  const track = (event, properties) => {
    if (!event || typeof event !== "string") return warn("the name in track() must be a text, not", event)
    view()
    call({ type: "track", event, properties })
  }
  const identify = (id, traits) => {
    if (!(id && typeof id === "string") && !Number.isFinite(id)) return warn("the id in identify() must be a text or a number, not", id)
    view()
    if (userId && userId !== String(id)) reset()
    store(USER, String(id))
    sync()
    call({ type: "identify", traits })
  }

  // A plugin of analytics.js that adds the session to its calls. Its page call takes the id of our view of that page, so
  // the server stores the first of the two, and nothing is lost if analytics.js sends elsewhere.
  const join = (context) => {
    const { event } = context
    if (!stores && event.userId) store(USER, event.userId)
    view(event.timestamp)
    if (!stores) Object.assign(event, { anonymousId, userId })
    // A call that waited for analytics.js to load may be from an earlier page.
    const { path: own = location.pathname } = event.context?.page || {}
    const named = attempt(() => pageAt(own === location.pathname ? location.href : new URL(own, location.href)))
    event.context = { sessionId: session.id, traceparent, service, ...named, ...event.context }
    for (const part of [event.context.page, event.type === "page" && event.properties]) {
      for (const name of ["url", "search", "referrer"]) if (typeof part?.[name] === "string") part[name] = clean(part[name])
    }
    const path = [event.context.page?.path, location.pathname].find((one) => views[one])
    if (event.type === "page" && path) {
      event.messageId = views[path]
      delete views[path]
    }
    return context
  }
  const plugin = {
    name: "Watershed", type: "before", version: "2", isLoaded: () => true,
    load: async (_, instance) => {
      analytics = instance
      instance.on("reset", () => {
        if (!stores) local = {}
        sync()
      })
    }
  }
  for (const type of ["page", "track", "identify", "group", "alias", "screen"]) plugin[type] = join
  let isConnected
  const connect = (library) => {
    if (isConnected || !library?.addSourceMiddleware || !library.register) return
    isConnected = true
    library.register(plugin)
  }
  // Every analytics.js announces itself to this object when it starts, also one that is in no global variable.
  const inspector = (w.__SEGMENT_INSPECTOR__ ||= {}), { attach } = inspector
  inspector.attach = (library) => {
    connect(library)
    return attach?.call(inspector, library)
  }

  const watchViews = () => {
    const moved = () => {
      move()
      setTimeout(view)
    }
    move()
    view()
    for (const name of ["pushState", "replaceState"]) {
      const original = history[name]
      history[name] = (...given) => {
        original.apply(history, given)
        moved()
      }
    }
    on("popstate", moved)
  }

  // A timing does not show whether a request without a response failed or was aborted, and not all browsers put the
  // status into it. A page notes 100 failures. The requests that end because the page is left are none.
  const watchRequests = () => {
    const begin = (initiatorType, url, method = "GET", sent, add) => {
      const startTime = now(), pageUrl = location.href, { href: name, origin } = attempt(() => new URL(url, d.baseURI)) || {}
      let ids = sent && { traceparent: sent }
      if (!sent && trace != null && [location.origin, ...trace.split(" ")].includes(origin) && !isOurs(name)) {
        const [, traceId = hex(16), parentId] = traceparent?.split("-") || []
        ids = { traceId, parentId, spanId: hex(8) }
        attempt(() => add(`00-${traceId}-${ids.spanId}-01`))
      }
      if (ids && traced.push([name, startTime, ids]) > 200) traced.shift()
      return (responseStatus, failure) => attempt(() => {
        if (!(failure || responseStatus > 499) || isOurs(name) || !session.inUse || failed[99]) return
        const duration = now() - startTime
        failed.push({ note: { name, initiatorType, method: method.toUpperCase(), startTime, duration, responseStatus, failure, pageUrl, ...ids } })
      })
    }
    // Chromium hides an unhandled rejection from the page if its stack begins in a script of another origin, such as this
    // one. So the caller gets the error that it would have got without us.
    const watched = (w.fetch = (...given) => {
      const own = new TypeError("Failed to fetch")
      Error.captureStackTrace?.(own, watched)
      const [input, options] = given
      // An iterator can be read only once.
      const sent = attempt(() => !options?.headers?.next && new Headers(options?.headers || input.headers).get(HEADER))
      const end = begin("fetch", input?.url || input, options?.method || input?.method, sent, (id) => {
        given = [new Request(...given)]
        given[0].headers.set(HEADER, id)
      })
      return fetch(...given).then((answer) => {
        end(answer.status)
        return answer
      }, (error) => {
        end(0, error?.name === "TimeoutError" ? "timeout" : !(options?.signal || input?.signal)?.aborted && "network error")
        throw error?.name === own.name && error.message === own.message ? own : error
      })
    })
    const { prototype } = XMLHttpRequest, { open: start, send, setRequestHeader: set } = prototype
    const opened = new WeakMap(), ends = new WeakMap()
    const ended = ({ target, type }) => ends.get(target)(target.status, { error: "network error", timeout: type }[type])
    prototype.open = function (...given) {
      opened.set(this, given)
      return start.apply(this, given)
    }
    prototype.setRequestHeader = function (name, value) {
      set.call(this, name, value)
      attempt(() => { if (name.toLowerCase() === HEADER) opened.get(this).sent = value })
    }
    prototype.send = function (...given) {
      const { 0: method, 1: url, sent } = opened.get(this) || []
      ends.set(this, begin("xmlhttprequest", url, method, sent, (id) => set.call(this, HEADER, id)))
      if (url) for (const name of ["load", "error", "timeout"]) this.addEventListener(name, ended, true)
      return send.apply(this, given)
    }
  }

  const observe = (type, each, more) =>
    new PerformanceObserver((list) => list.getEntries().forEach(each)).observe({ type, buffered: true, ...more })

  // By the web-vitals library, if the page has it. Else our own, which are near: INP is the slowest interaction (not the
  // 98th percentile), a page that comes back from the cache is not measured again. INP and CLS belong to the URL of their
  // first entry, the others to the one that was loaded.
  const watchVitals = () => {
    const report = (metric) => push("vitals", { ...metric, timestamp: Date.now() })
    const library = w.webVitals
    const place = ({ name, entries, navigationURL }) => (/INP|CLS|FID/.test(name) && entries?.[0] ? urlAt(entries[0].startTime) : navigationURL || loaded)
    if (library) return keys(library).forEach((name) => /^on[A-Z]+$/.test(name) && library[name]((metric) => report({ ...metric, pageUrl: place(metric) })))
    const limits = { CLS: [0.1, 0.25], FCP: [1800, 3000], INP: [200, 500], LCP: [2500, 4000], TTFB: [800, 1800] }
    const known = {}, sent = {}, id = hex(8), firstUrl = loaded
    tell = () => keys(known).forEach((name) => {
      const [value, element, pageUrl = firstUrl] = known[name], [fair, poor] = limits[name]
      if (sent[name] === value) return
      report({
        name, value, pageUrl, delta: value - (sent[name] || 0), id: id + name, navigationType: navigation.type,
        rating: value > poor ? "poor" : value > fair ? "needs-improvement" : "good",
        attribution: element && { target: element.tagName.toLowerCase() + (element.id && "#" + element.id) }
      })
      sent[name] = value
    })
    if (navigation.responseStart) known.TTFB = [navigation.responseStart]
    let input, cls = 0, first = 0, last = 0
    for (const name of ["keydown", "click"]) on(name, () => { input = true }, true)
    if (!beganHidden) {
      observe("paint", (e) => { if (e.name === "first-contentful-paint") known.FCP = [e.startTime] })
      observe("largest-contentful-paint", (e) => { if (!input) known.LCP = [e.startTime, e.element] })
    }
    if (PerformanceObserver.supportedEntryTypes.includes("layout-shift")) known.CLS = [0]
    observe("layout-shift", (e) => {
      if (e.hadRecentInput) return
      if (!cls || e.startTime - last > 1e3 || e.startTime - first > 5e3) [cls, first] = [0, e.startTime]
      ;[cls, last] = [cls + e.value, e.startTime]
      if (cls > known.CLS[0]) known.CLS = [cls, undefined, urlAt(first)]
    })
    observe("event", (e) => {
      if (e.interactionId && e.duration > (known.INP || [0])[0]) known.INP = [e.duration, e.target, urlAt(e.startTime)]
    }, { durationThreshold: 40 })
  }

  // The option maskAllInputs of rrweb leaves out hidden inputs, and rrweb ignores a selector that is not valid.
  const record = () => {
    if (!w.rrweb?.record) return warn("data-replay records nothing, because window.rrweb is missing; load rrweb before this script")
    const isValid = !mask || attempt(() => [d.querySelector(mask)])
    if (!isValid) warn("all text is masked, because data-mask is not a selector:", mask)
    w.rrweb.record({
      maskTextSelector: mask === "" || !isValid ? "*" : mask,
      maskInputOptions: replay === "unmasked" ? { password: true, hidden: true } : { input: true, textarea: true, select: true },
      maskInputFn: (text, input) => (/^(submit|button|radio|checkbox)$/.test(input?.type) ? text : "*".repeat(text.length)),
      emit(event) {
        session.start ||= event.timestamp
        push("replay", event)
      }
    })
  }

  const start = () => {
    if (!off.includes("resources")) observe("resource", (e) => isOurs(e.name) || timings.push({ ...e.toJSON(), ...idsOf(e), pageUrl: urlAt(e.startTime) }))
    if (!off.includes("vitals")) watchVitals()
    if (replay != null) record()
    // An application has a second to name the route of a new page.
    setInterval(() => (now() - seenAt < 1e3 ? setTimeout(tick, 1e3) : tick()), TICK_MS)
    // The page view and the vitals wait for the next tick, so that the route and analytics.js, which may know the page's
    // name, come first.
    if (open.replay) flush("replay")
    drain()
  }

  resume()
  sync()
  if (!off.includes("errors")) watchUncaught()
  if (!/errors|resources/.test(off)) watchRequests()
  if (levels != null) watchConsole(levels || "error warn")
  on("visibilitychange", () => isHidden() && leave())
  on("pagehide", () => {
    session.inUse = false
    leave()
    remember()
  })
  // Other pages have continued the session and its recording while this one was in the back/forward cache. The last of
  // them may not have been hidden yet.
  on("pageshow", (event) => {
    if (!event.persisted) return
    resume(true)
    seen = undefined
    loaded = location.href
    view()
    snapshot()
  })
  const api = (w.watershed = {
    get sessionId() { return session.id },
    get anonymousId() { return anonymousId },
    traceparent, track, identify, reset, route, captureError,
    flush() {
      tell()
      return tick()
    },
    push: ([name, ...given]) => api[name](...given)
  })
  connect(w.analytics)
  early.forEach(api.push)
  const when = (ready, target, name, then) => (ready ? then() : target.addEventListener(name, then))
  when(d.readyState !== "loading", d, "DOMContentLoaded", watchViews)
  when(d.readyState === "complete", w, "load", () => setTimeout(start))
})(window, document)
