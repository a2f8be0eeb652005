import { createRoot } from 'react-dom/client';
import { App } from './app';
import { watchCaller } from './data/auth';
import './styles/all.css';
import { ignoreStrayClicks } from './ui/stray-clicks';
import { applyStoredTheme } from './ui/theme';

applyStoredTheme();
watchCaller();
ignoreStrayClicks();
createRoot(document.getElementById('root')!).render(<App />);
