/** idleLimit is how long the pages stay open without a key or a pointer, in ms. */
const idleLimit = 15 * 60_000;

/** All tabs share the time of the last input, and it outlasts a reload. */
const item = 'redflag-active';

/** touch notes that the operator is there. */
export const touch = () => localStorage.setItem(item, String(Date.now()));

export const isIdle = () => Date.now() - Number(localStorage.getItem(item)) > idleLimit;

/** watchIdle calls lock while the operator is away. Input after the limit, as on a laptop that wakes up, comes too late. */
export function watchIdle(lock: () => void) {
  let last = 0;
  const input = () => {
    if (Math.abs(Date.now() - last) < 1000) return;
    last = Date.now();
    if (isIdle()) lock();
    else touch();
  };
  for (const type of ['pointerdown', 'pointermove', 'keydown', 'wheel']) window.addEventListener(type, input, { capture: true, passive: true });
  window.setInterval(() => { if (isIdle()) lock(); }, 2000);
}
