import { createRoot } from 'react-dom/client';
import { App } from './app';
import './styles/all.css';
import { applyStoredTheme } from './ui/theme';

applyStoredTheme();
createRoot(document.getElementById('root')!).render(<App />);
