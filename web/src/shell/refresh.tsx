// The button that shows when the page was loaded, and the choice of an automatic refresh.

import { useEffect } from 'react';
import { setSetting, useSetting } from '../data/settings';
import { usePage } from '../data/state';
import { dateTime, localTime, zoneName } from '../data/time';
import { Icon } from '../ui/icons';
import { Popover } from '../ui/popover';

/** The choices for the seconds between automatic refreshes. */
const REFRESHES = ['', '10', '30', '60', '300'];

function describeInterval(seconds: string): string {
  if (!seconds) return 'off';
  return Number(seconds) < 60 ? `${seconds} s` : `${Number(seconds) / 60} min`;
}

/** `isLive` says whether the range ends now. Only then can a refresh bring new profiles. */
export function Refresh({ isLive, isCompact = false }: { isLive: boolean; isCompact?: boolean }) {
  const { now, refresh } = usePage();
  const every = useSetting('refresh');
  useEffect(() => {
    if (!every || !isLive) return;
    // A hidden tab is not refreshed, which spares the server.
    const timer = setInterval(() => !document.hidden && refresh(), Number(every) * 1000);
    return () => clearInterval(timer);
  }, [every, isLive, refresh]);
  const button = (
    <button
      type="button"
      className="button"
      aria-label={`Refresh, as of ${localTime(now, 1e12)}`}
      aria-keyshortcuts="."
      title={`Refresh (.). Last loaded ${dateTime(now)} ${zoneName(now)}`}
      onClick={refresh}
    >
      <Icon name="refresh" /> <span className="as-of">{localTime(now, 1e12)}</span>
    </button>
  );
  if (isCompact && !every) return button;
  return (
    <span className="refresh">
      {button}
      <Popover
        label={`Automatic refresh: ${describeInterval(every)}`}
        align="right"
        className="button"
        button={every && isLive ? <span>{describeInterval(every)}</span> : <Icon name="chevron" />}
      >
        {(close) => (
          <div className="choices">
            <p className="panel-title">Automatic refresh{!isLive && ' (only for ranges that end now)'}</p>
            {REFRESHES.map((seconds) => (
              <button
                type="button"
                key={seconds}
                className="option"
                aria-pressed={seconds === every}
                onClick={() => {
                  setSetting('refresh', seconds);
                  close();
                }}
              >
                {seconds ? `Every ${describeInterval(seconds)}` : 'Off'}
              </button>
            ))}
          </div>
        )}
      </Popover>
    </span>
  );
}
